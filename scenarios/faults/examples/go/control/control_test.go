// Run with: detcd-faults run --faults none --seeds 0 -- go test ./control
package control

import (
	"context"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const key = "/services/web/1"

func TestRegistersAgainAfterLostLease(t *testing.T) {
	client, err := clientv3.NewFromURLs(strings.Split(variable(t, "ETCD_ENDPOINTS"), ","))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	go serve(t.Context(), client)

	first := waitForLease(t, client)
	control(t, "/v1/faults", `{"step": "expire-lease below /services/"}`)
	if second := waitForLease(t, client); second == first {
		t.Fatalf("the key still has the lease %x", first)
	}
}

func serve(ctx context.Context, client *clientv3.Client) {
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		session, err := concurrency.NewSession(client, concurrency.WithTTL(3))
		if err != nil {
			continue
		}
		if _, err := client.Put(ctx, key, "up", clientv3.WithLease(session.Lease())); err == nil {
			<-session.Done()
		}
		session.Orphan()
	}
}

func waitForLease(t *testing.T, client *clientv3.Client) int64 {
	t.Helper()
	control(t, "/v1/wait", `{"condition": "key `+key+` exists", "timeout": "10s"}`)
	response, err := client.Get(t.Context(), key)
	if err != nil || len(response.Kvs) == 0 {
		t.Fatalf("cannot read %s: response %v, error %v", key, response, err)
	}
	return response.Kvs[0].Lease
}

func control(t *testing.T, path, body string) {
	t.Helper()
	response, err := http.Post(variable(t, "DETCD_FAULTS_URL")+path, "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(response.Body)
		t.Fatalf("%s: %s: %s", body, response.Status, reason)
	}
}

func variable(t *testing.T, name string) string {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		t.Fatalf("%s is not set: run this test with detcd-faults", name)
	}
	return value
}
