// Tests the recipes of etcd's Go client, such as locks and elections. The shell test go-client.t starts the member and
// creates the certificates.
package recipes

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// connect creates a client with the same settings as Kubernetes's API server (contract U18).
func connect(t *testing.T) *clientv3.Client {
	files := transport.TLSInfo{CertFile: "client.crt", KeyFile: "client.key", TrustedCAFile: "ca.crt"}
	client := must(clientv3.New(clientv3.Config{
		Endpoints:            []string{"https://127.0.0.1:2379", "https://127.0.0.2:2379"},
		DialTimeout:          20 * time.Second,
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
		MaxCallSendMsgSize:   2 << 20,
		TLS:                  must(files.ClientConfig()),
	}))
	t.Cleanup(func() { client.Close() })
	return client
}

func session(t *testing.T) *concurrency.Session {
	return must(concurrency.NewSession(connect(t), concurrency.WithTTL(15)))
}

func TestSyncedEndpointsTakeLargeValues(t *testing.T) {
	client, value := connect(t), strings.Repeat("x", 1500<<10)
	check(client.Sync(t.Context()))
	equal(t, strings.Join(client.Endpoints(), ","), "https://127.0.0.3:2379")
	must(client.Put(t.Context(), "large", value))
	equal(t, len(must(client.Get(t.Context(), "large")).Kvs[0].Value), len(value))
}

func TestServiceIsRegisteredUntilItsHeartbeatsEnd(t *testing.T) {
	registry, service := must(endpoints.NewManager(connect(t), "web")), session(t)
	updates := must(registry.NewWatchChannel(t.Context()))
	endpoint := endpoints.Endpoint{Addr: "web-1:80"}
	check(registry.AddEndpoint(t.Context(), "web/1", endpoint, clientv3.WithLease(service.Lease())))
	equal(t, (<-updates)[0].Endpoint.Addr, endpoint.Addr)

	// Register a second endpoint with a 17 s lease that is never renewed. When it expires, the first endpoint has
	// outlived its TTL of 15 s, which proves that its heartbeats work.
	client := service.Client()
	silent := must(client.Grant(t.Context(), 17)).ID
	check(registry.AddEndpoint(t.Context(), "web/2", endpoint, clientv3.WithLease(silent)))
	equal(t, (<-updates)[0].Op, endpoints.Add)
	equal(t, *(<-updates)[0], endpoints.Update{Op: endpoints.Delete, Key: "web/2"})
	equal(t, len(must(registry.List(t.Context()))), 1)
}

func TestMutexIsGivenInOrderOfArrival(t *testing.T) {
	ctx, first := t.Context(), concurrency.NewMutex(session(t), "queue")
	check(first.Lock(ctx))
	equal(t, errors.Is(concurrency.NewMutex(session(t), "queue").TryLock(ctx), concurrency.ErrLocked), true)

	arrivals := connect(t).Watch(ctx, "queue/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-arrivals
	owners := make(chan *concurrency.Mutex)
	var waiters []*concurrency.Mutex
	for range 3 {
		waiter := concurrency.NewMutex(session(t), "queue")
		waiters = append(waiters, waiter)
		go func() {
			check(waiter.Lock(ctx))
			owners <- waiter
		}()
		<-arrivals
	}
	check(first.Unlock(ctx))
	for _, waiter := range waiters {
		equal(t, <-owners, waiter)
		check(waiter.Unlock(ctx))
	}
}

func TestStandbyTakesOverAndFormerLeaderIsFenced(t *testing.T) {
	ctx, lost := t.Context(), session(t)
	leader, standby := concurrency.NewElection(lost, "job"), concurrency.NewElection(session(t), "job")
	check(leader.Campaign(ctx, "first"))
	elected := make(chan error)
	go func() { elected <- standby.Campaign(ctx, "second") }()
	equal(t, string(must(leader.Leader(ctx)).Kvs[0].Value), "first")

	must(lost.Client().Revoke(ctx, lost.Lease()))
	check(<-elected)
	<-lost.Done()
	equal(t, errors.Is(leader.Proclaim(ctx, "late"), concurrency.ErrElectionNotLeader), true)
	equal(t, string(must(leader.Leader(ctx)).Kvs[0].Value), "second")
}

func TestTransactionIsRepeatedAfterConflict(t *testing.T) {
	client, attempts := connect(t), 0
	must(client.Put(t.Context(), "text", "old"))
	must(concurrency.NewSTM(client, func(memory concurrency.STM) error {
		memory.Put("text", memory.Get("text")+"!")
		if attempts++; attempts == 1 {
			must(client.Put(t.Context(), "text", "new"))
		}
		return nil
	}))
	equal(t, attempts, 2)
	equal(t, string(must(client.Get(t.Context(), "text")).Kvs[0].Value), "new!")
}
