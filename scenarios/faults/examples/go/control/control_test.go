// With detcd-faults in PATH, run: go test ./control
package control

import (
	"context"
	"testing"
	"time"

	"detcdfaults"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const key = "/services/web/1"

func TestRegistersAgainAfterLostLease(t *testing.T) {
	cluster := detcdfaults.Start(t)
	client, err := clientv3.NewFromURLs(cluster.Endpoints)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	go serve(t.Context(), client)

	first := waitForLease(t, cluster, client)
	cluster.Inject("expire-lease below /services/")
	if second := waitForLease(t, cluster, client); second == first {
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

func waitForLease(t *testing.T, cluster *detcdfaults.Cluster, client *clientv3.Client) int64 {
	t.Helper()
	cluster.Wait("key "+key+" exists", 10*time.Second)
	response, err := client.Get(t.Context(), key)
	if err != nil || len(response.Kvs) == 0 {
		t.Fatalf("cannot read %s: response %v, error %v", key, response, err)
	}
	return response.Kvs[0].Lease
}
