# docs/containers.md has the steps for installing, scaling and recovery.

image:
  repository: registry.example.com/keva
  # By default, the version of the chart.
  tag: ""
  # The names of secrets for the registry.
  pullSecrets: []

# The number of initial members: 1, 3, 5 or 7. It cannot change later.
size: 3
# The number of pods, if you want more than `size`. 0 stops the cluster, and keeps its data.
replicas: null

# A secret with the keys `secret` and `admin-token`. By default, it has the name of the StatefulSet,
# and `helm install` creates it. Argo CD and `helm template` create none.
existingSecret: ""

# The volume of each pod. Uninstalling keeps it.
storage:
  size: 10Gi
  # If this is empty, Kubernetes takes its default class.
  className: ""

# All keys are in memory, and their quota follows from the limit: 1 GiB holds 188 MiB. Kubernetes
# reserves the whole limit, unless you request less.
resources:
  requests:
    cpu: 250m
  limits:
    memory: 1Gi

# Each is "preferred" or "required". Pods wait until a requirement can be met.
spread:
  # Each pod has its own machine.
  hosts: preferred
  # Zones have equally many pods. "required" needs three zones, so that any of them may fail.
  zones: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# Empty values have the defaults of `[backup]` in docs/settings.md.
backup:
  # s3://BUCKET/PREFIX. Shared volumes are not offered, because no pod starts while one is broken.
  to: ""
  every: ""
  keep: ""
  endpoint: ""
  region: ""
  ageRecipients: []
  # A secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, which pods read when they start.
  # Leave it empty to use the role of the service account.
  existingSecret: ""

# Keva never calls the API of Kubernetes. The account only lets a cloud give it a role.
serviceAccount:
  create: true
  # By default, the name of the StatefulSet, or "default" if no account is created.
  name: ""
  annotations: {}

# For the Prometheus Operator.
monitoring:
  # A secret with the keys `token` and `ca.pem`. Naming it adds a PodMonitor.
  existingSecret: ""
  # Adds a PrometheusRule. It covers all Keva clusters of a Prometheus, so one release is enough.
  alerts: false
  # The labels by which your Prometheus selects these two objects.
  labels: {}

clusterDomain: cluster.local
# Further names for the certificates, such as that of a load balancer.
extraHosts: []
# Any other setting, as in [{ name: KEVA_LOG_FORMAT, value: json }], and the files that it needs.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
