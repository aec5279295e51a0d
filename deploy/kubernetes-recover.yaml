# Makes a new cluster from the volume that is left after a majority has lost theirs. Read "Recovery"
# in docs/containers.md first, and set claimName.

apiVersion: v1
kind: Pod
metadata:
  name: keva-recover
spec:
  restartPolicy: Never
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: recover
      image: registry.example.com/keva:0.5.0
      command:
        - sh
        - -ec
        - |
            cd /var/lib/keva
            keva recover data --to recovered --cluster-name keva
            mv data "before-recovery-$(date +%Y%m%dT%H%M%S)"
            mv recovered data
      # A recovery needs memory for the keys and the log, and for all data if an upgrade is not
      # finished. Raise this with the replicas' limit.
      resources:
        requests: { cpu: 250m, memory: 1Gi }
        limits: { memory: 2Gi }
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: data, mountPath: /var/lib/keva }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-keva-0 }
