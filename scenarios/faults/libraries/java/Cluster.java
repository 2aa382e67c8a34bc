import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

final class Cluster {
  interface Work {
    void run() throws ExecutionException, InterruptedException, TimeoutException;
  }

  static Client connect() {
    String endpoints = System.getenv().getOrDefault("ETCD_ENDPOINTS", "");
    if (endpoints.isEmpty()) {
      throw new IllegalStateException("ETCD_ENDPOINTS is not set");
    }
    ClientBuilder builder = Client.builder().endpoints(endpoints.split(","));
    String user = System.getenv().getOrDefault("ETCD_USERNAME", "");
    if (!user.isEmpty()) {
      builder.user(bytes(user)).password(bytes(System.getenv("ETCD_PASSWORD")));
    }
    return builder.build();
  }

  static void repeat(long pauseMillis, Work work) {
    try {
      while (true) {
        try {
          work.run();
        } catch (ExecutionException | TimeoutException error) {
          System.err.println(error);
        }
        Thread.sleep(pauseMillis);
      }
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
    }
  }

  static <T> T await(Future<T> call)
      throws ExecutionException, InterruptedException, TimeoutException {
    return call.get(5, TimeUnit.SECONDS);
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, StandardCharsets.UTF_8);
  }
}
