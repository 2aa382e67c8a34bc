import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.Base64;
import java.util.Objects;
import java.util.concurrent.Executors;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;

/** Run with: detcd-faults run --faults none --seeds 0 -- mvn test */
class ControlTest {
  private static final String KEY = "/services/web/1";
  private static final String ENCODED_KEY = Base64.getEncoder().encodeToString(KEY.getBytes(UTF_8));

  private final String etcd = variable("ETCD_ENDPOINTS").split(",")[0];
  private final String control = variable("DETCD_FAULTS_URL");
  private final HttpClient http =
      HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

  @Test
  void registersAgainAfterLostLease() throws Exception {
    var service = Executors.newSingleThreadExecutor();
    service.submit(this::serve);
    try {
      String first = waitForLease();
      post(control + "/v1/faults", "{\"step\": \"expire-lease below /services/\"}");
      assertNotEquals(first, waitForLease());
    } finally {
      service.shutdownNow();
    }
  }

  private Void serve() throws InterruptedException {
    while (true) {
      try {
        String lease = number(post(etcd + "/v3/lease/grant", "{\"TTL\": 3}"), "ID");
        post(etcd + "/v3/kv/put", "{\"key\": \"%s\", \"lease\": \"%s\"}", ENCODED_KEY, lease);
        // The reply for a lost lease has no TTL.
        while (post(etcd + "/v3/lease/keepalive", "{\"ID\": \"%s\"}", lease).contains("\"TTL\"")) {
          Thread.sleep(500);
        }
      } catch (IOException error) {
        System.err.println(error);
      }
      Thread.sleep(200);
    }
  }

  private String waitForLease() throws IOException, InterruptedException {
    post(control + "/v1/wait", "{\"condition\": \"key %s exists\", \"timeout\": \"10s\"}", KEY);
    return number(post(etcd + "/v3/kv/range", "{\"key\": \"%s\"}", ENCODED_KEY), "lease");
  }

  private String post(String url, String body, Object... values)
      throws IOException, InterruptedException {
    var request =
        HttpRequest.newBuilder(URI.create(url))
            .header("Content-Type", "application/json")
            .timeout(Duration.ofSeconds(15))
            .POST(HttpRequest.BodyPublishers.ofString(body.formatted(values)))
            .build();
    var response = http.send(request, HttpResponse.BodyHandlers.ofString());
    if (response.statusCode() != 200) {
      throw new IOException(url + ": " + response.body());
    }
    return response.body();
  }

  // The JDK has no JSON parser.
  private static String number(String json, String field) throws IOException {
    var matcher = Pattern.compile("\"" + field + "\":\\s*\"(-?\\d+)\"").matcher(json);
    if (!matcher.find()) {
      throw new IOException("no " + field + " in " + json);
    }
    return matcher.group(1);
  }

  private static String variable(String name) {
    return Objects.requireNonNull(
        System.getenv(name), name + " is not set: run this test with detcd-faults");
  }
}
