import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.PutOption;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;

/**
 * Registers a service, and registers it again when a renewal fails.
 *
 * <p>In the old release, keepAliveOnce succeeds for a lease that has expired:
 * https://github.com/etcd-io/jetcd/issues/686
 */
public final class Register {
  private static final ByteSequence KEY = Cluster.bytes("/services/web/1");

  public static void main(String[] arguments) {
    Client client = Cluster.connect();
    Cluster.repeat(500, () -> register(client));
  }

  private static void register(Client client)
      throws ExecutionException, InterruptedException, TimeoutException {
    long lease = Cluster.await(client.getLeaseClient().grant(3)).getID();
    PutOption option = PutOption.builder().withLeaseId(lease).build();
    Cluster.await(client.getKVClient().put(KEY, Cluster.bytes("up"), option));
    while (true) {
      Cluster.await(client.getLeaseClient().keepAliveOnce(lease));
      Thread.sleep(1000);
    }
  }
}
