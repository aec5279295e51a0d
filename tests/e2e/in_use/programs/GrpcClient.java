import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.google.protobuf.ByteString;
import com.google.protobuf.UnknownFieldSet;
import com.google.protobuf.UnknownFieldSet.Field;
import io.grpc.*;
import io.grpc.netty.NettyChannelBuilder;
import io.grpc.stub.*;
import io.netty.channel.nio.NioEventLoopGroup;
import io.netty.channel.socket.nio.NioSocketChannel;
import io.netty.handler.ssl.SslHandler;
import java.io.*;
import java.net.*;
import java.nio.file.*;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.*;
import java.util.concurrent.*;
import javax.net.ssl.*;

/**
 * Writes, watches and keeps a lease with gRPC for Java, once for each of its two ways to pick a
 * node. Like most programs on plain gRPC, it reopens its streams but does not repeat failed writes.
 */
public class GrpcClient {
  static final int CALL_MS = 5_000, TTL_SECONDS = 30;
  static final int ROUND_MS = Integer.parseInt(System.getenv().getOrDefault("ROUND_MS", "1000"));
  static final List<URI> ENDPOINTS =
      Arrays.stream(System.getenv("ENDPOINTS").split(",")).map(URI::create).toList();
  /** For each job, the policies that have done it since it was last reported. */
  static final Map<String, Set<String>> DONE = new HashMap<>();
  static final List<String> POLICIES = List.of("pick_first", "round_robin");

  interface Job { void run() throws Exception; }

  public static void main(String[] args) throws Exception {
    for (var policy : POLICIES) {
      var client = new GrpcClient(policy);
      for (Job job : List.<Job>of(client::write, client::watch, client::keepLease)) {
        new Thread(() -> client.repeat(job)).start();
      }
    }
  }

  final String policy, key;
  final Channel channel;
  long watchedRevision, watchedVersion, lease;

  GrpcClient(String policy) throws Exception {
    this.policy = policy;
    key = "java/" + System.getenv("INSTANCE") + "/" + policy;
    channel = connect(policy);
  }

  void repeat(Job job) {
    while (true) {
      try {
        Thread.sleep(ROUND_MS);
        job.run();
      } catch (Exception error) {
        report("error", error);
      }
    }
  }

  void write() throws Exception {
    call("KV/Put", message(1, key, 2, "value"));
    ok("write");
  }

  void watch() throws Exception {
    var from = watchedRevision == 0 ? 0 : watchedRevision + 1;
    try (var stream = new Stream("Watch/Watch")) {
      stream.requests.onNext(message(1, message(1, key, 3, from).toByteString()));
      for (UnknownFieldSet response; (response = stream.next(Long.MAX_VALUE)) != null; ) {
        if (number(response, 4) != 0) {
          watchedRevision = watchedVersion = 0;
          throw new IOException("the watch was cancelled: " + response);
        }
        for (var event : children(response, 11)) {
          var item = children(event, 2).get(0);
          var version = number(item, 4);
          if (watchedVersion != 0 && version != watchedVersion + 1) {
            report("wrong", "version " + version + " after " + watchedVersion);
          }
          watchedRevision = number(item, 3);
          watchedVersion = version;
          ok("watch");
        }
      }
    }
  }

  void keepLease() throws Exception {
    if (lease == 0) lease = number(call("Lease/LeaseGrant", message(1, (long) TTL_SECONDS)), 2);
    try (var stream = new Stream("Lease/LeaseKeepAlive")) {
      for (; ; Thread.sleep(ROUND_MS)) {
        stream.requests.onNext(message(1, lease));
        var response = stream.next(CALL_MS);
        if (response == null) return;
        if (number(response, 3) <= 0) break;
        ok("registered");
      }
    }
    lease = 0;
    report("lost", "the lease");
  }

  void ok(String job) {
    synchronized (DONE) {
      var policies = DONE.computeIfAbsent(job, (absent) -> new HashSet<>());
      policies.add(policy);
      if (policies.size() < POLICIES.size()) return;
      policies.clear();
    }
    System.out.println("ok " + job);
  }

  void report(String kind, Object what) {
    System.out.println(kind + ": " + policy + ": " + what.toString().replace('\n', ' '));
  }

  /** Repeats only a call that a loading or joining node has refused. */
  UnknownFieldSet call(String name, UnknownFieldSet request) throws Exception {
    var options = CallOptions.DEFAULT.withDeadlineAfter(CALL_MS, MILLISECONDS);
    for (; ; Thread.sleep(ROUND_MS)) {
      try {
        return ClientCalls.blockingUnaryCall(newCall(name, options), request);
      } catch (StatusRuntimeException error) {
        var trailers = Objects.requireNonNullElseGet(error.getTrailers(), Metadata::new);
        if (!"joining".equals(trailers.get(header("keva-code")))) throw error;
      }
    }
  }

  ClientCall<UnknownFieldSet, UnknownFieldSet> newCall(String name, CallOptions options) {
    var method = MethodDescriptor.newBuilder(MESSAGES, MESSAGES)
        .setType(MethodDescriptor.MethodType.UNKNOWN).setFullMethodName("etcdserverpb." + name);
    return channel.newCall(method.build(), options.withWaitForReady());
  }

  class Stream implements StreamObserver<UnknownFieldSet>, AutoCloseable {
    final BlockingQueue<Object> received = new LinkedBlockingQueue<>();
    final StreamObserver<UnknownFieldSet> requests;

    Stream(String name) {
      requests = ClientCalls.asyncBidiStreamingCall(newCall(name, CallOptions.DEFAULT), this);
    }

    /** Null if the stream should be opened again. */
    UnknownFieldSet next(long timeoutMs) throws Exception {
      var next = received.poll(timeoutMs, MILLISECONDS);
      if (!(next instanceof Status status)) return (UnknownFieldSet) next;
      if (status.getCode() == Status.Code.UNAVAILABLE) return null;
      throw status.asException();
    }

    public void onNext(UnknownFieldSet response) { received.add(response); }
    public void onError(Throwable error) { received.add(Status.fromThrowable(error)); }
    public void onCompleted() { received.add(Status.OK); }
    public void close() { requests.onError(new CancellationException()); }
  }

  // --- The connection ----------------------------------------------------------------------------

  @SuppressWarnings("deprecation")
  static Channel connect(String policy) throws Exception {
    var credentials = new Metadata();
    var token = Files.readString(Path.of("token")).strip();
    if (!token.isEmpty()) credentials.put(header("token"), token);
    var tls = ENDPOINTS.get(0).getScheme().equals("https") ? trusting("ca.pem") : null;
    return NettyChannelBuilder.forTarget("endpoints:///")
        .nameResolverFactory(new Endpoints())
        .defaultLoadBalancingPolicy(policy)
        .keepAliveTime(10_000, MILLISECONDS)
        .keepAliveTimeout(CALL_MS, MILLISECONDS)
        .intercept(MetadataUtils.newAttachHeadersInterceptor(credentials))
        // Debian's Netty lacks ALPN, so the JDK adds TLS beneath what gRPC takes for plain text.
        .usePlaintext()
        .eventLoopGroup(new NioEventLoopGroup(1))
        .channelFactory(() -> socket(tls))
        .build();
  }

  static NioSocketChannel socket(SSLContext tls) {
    var socket = new NioSocketChannel();
    if (tls == null) return socket;
    var engine = tls.createSSLEngine();
    engine.setUseClientMode(true);
    var parameters = engine.getSSLParameters();
    parameters.setApplicationProtocols(new String[] {"h2"});
    engine.setSSLParameters(parameters);
    socket.pipeline().addFirst(new SslHandler(engine));
    return socket;
  }

  static SSLContext trusting(String file) throws Exception {
    var roots = KeyStore.getInstance(KeyStore.getDefaultType());
    roots.load(null);
    try (var pem = new FileInputStream(file)) {
      for (var root : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
        roots.setCertificateEntry("root" + roots.size(), root);
      }
    }
    var trust = TrustManagerFactory.getInstance("PKIX");
    trust.init(roots);
    var tls = SSLContext.getInstance("TLS");
    tls.init(null, trust.getTrustManagers(), null);
    return tls;
  }

  static class Endpoints extends NameResolver.Factory {
    public String getDefaultScheme() { return "endpoints"; }

    public NameResolver newNameResolver(URI target, NameResolver.Args args) {
      var addresses = ENDPOINTS.stream()
          .map((one) -> new InetSocketAddress(one.getHost(), one.getPort()))
          .map((address) -> new EquivalentAddressGroup(address)).toList();
      return new NameResolver() {
        public String getServiceAuthority() { return ENDPOINTS.get(0).getAuthority(); }
        public void start(Listener listener) { listener.onAddresses(addresses, Attributes.EMPTY); }
        public void shutdown() {}
      };
    }
  }

  static Metadata.Key<String> header(String name) {
    return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
  }

  // --- Messages, by the field numbers of etcd's rpc.proto ----------------------------------------

  static final MethodDescriptor.Marshaller<UnknownFieldSet> MESSAGES =
      new MethodDescriptor.Marshaller<>() {
        public InputStream stream(UnknownFieldSet message) {
          return message.toByteString().newInput();
        }

        public UnknownFieldSet parse(InputStream bytes) {
          try {
            return UnknownFieldSet.parseFrom(bytes);
          } catch (IOException error) {
            throw new UncheckedIOException(error);
          }
        }
      };

  /** Takes the number of each field, followed by its value. */
  static UnknownFieldSet message(Object... fields) {
    var message = UnknownFieldSet.newBuilder();
    for (var at = 0; at < fields.length; at += 2) {
      var value = fields[at + 1];
      var field = Field.newBuilder();
      if (value instanceof Long number) field.addVarint(number);
      else if (value instanceof ByteString bytes) field.addLengthDelimited(bytes);
      else field.addLengthDelimited(ByteString.copyFrom((String) value, UTF_8));
      message.addField((int) fields[at], field.build());
    }
    return message.build();
  }

  static long number(UnknownFieldSet message, int field) {
    return message.getField(field).getVarintList().stream().findFirst().orElse(0L);
  }

  static List<UnknownFieldSet> children(UnknownFieldSet message, int field) {
    return message.getField(field).getLengthDelimitedList().stream()
        .map((bytes) -> MESSAGES.parse(bytes.newInput())).toList();
  }
}
