import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.WatchOption;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;

/**
 * Lists and watches a prefix, and starts over when the watch ends.
 *
 * <p>In the old release, a watch that resumes with an expired token neither continues nor ends:
 * https://github.com/etcd-io/jetcd/issues/1192
 */
public final class Follow {
  private static final ByteSequence PREFIX = Cluster.bytes("/config/");

  public static void main(String[] arguments) {
    Client reader = Cluster.connect();
    // Writes through the same client would renew the token of the watch.
    KV writer = Cluster.connect().getKVClient();
    new Thread(() -> Cluster.repeat(500, () -> follow(reader))).start();
    Cluster.repeat(
        200,
        () -> {
          ByteSequence now = Cluster.bytes(Long.toString(System.nanoTime()));
          Cluster.await(writer.put(Cluster.bytes("/config/time"), now));
        });
  }

  @SuppressWarnings("deprecation") // The old release has only newBuilder.
  private static void follow(Client client)
      throws ExecutionException, InterruptedException, TimeoutException {
    GetOption all = GetOption.newBuilder().isPrefix(true).build();
    long revision = Cluster.await(client.getKVClient().get(PREFIX, all)).getHeader().getRevision();
    WatchOption later = WatchOption.newBuilder().isPrefix(true).withRevision(revision + 1).build();
    CountDownLatch ended = new CountDownLatch(1);
    // jetcd also reports the errors that it retries. It completes the listener when it gives up.
    Watch.Listener listener = Watch.listener(response -> {}, System.err::println, ended::countDown);
    try (Watch.Watcher watcher = client.getWatchClient().watch(PREFIX, later, listener)) {
      ended.await();
    }
  }
}
