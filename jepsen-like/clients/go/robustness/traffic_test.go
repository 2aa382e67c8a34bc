package robustness

import (
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

// record sends traffic and watches each member until the file `finish` exists.
func record(t *testing.T, endpoints []string, kind traffic.Traffic) []report.ClientReport {
	// With etcd's default timeout of 200 ms, most requests on a slow machine would end with an unknown outcome.
	traffic.RequestTimeout = 10 * time.Second
	ids, start := identity.NewIDProvider(), time.Now()
	clients, watchers := client.NewSet(ids, start), client.NewSet(ids, start)
	defer clients.Close()
	defer watchers.Close()
	require.NoError(t, traffic.CheckEmptyDatabaseAtStart(t.Context(), zap.NewNop(), endpoints, clients))

	lastRevision, watched := make(chan int64, 1), make(chan error, 1)
	go func() {
		watched <- client.CollectClusterWatchEvents(t.Context(), client.CollectClusterWatchEventsParam{
			Lg: zap.NewNop(), Endpoints: endpoints, MaxRevisionChan: lastRevision, ClientSet: watchers,
		})
	}()
	send(t, endpoints, kind, clients)

	// The checkers require that the last write succeeds.
	last, err := clients.NewClient(endpoints)
	require.NoError(t, err)
	response, err := last.Put(t.Context(), "last", "true")
	require.NoError(t, err)
	lastRevision <- response.Header.Revision
	require.NoError(t, <-watched)
	return slices.Concat(clients.Reports(), watchers.Reports())
}

func send(t *testing.T, endpoints []string, kind traffic.Traffic, clients *client.ClientSet) {
	var running sync.WaitGroup
	defer running.Wait()
	finish := make(chan struct{})
	defer close(finish)

	ctx, profile := t.Context(), traffic.KeyValueMedium
	limiter := rate.NewLimiter(rate.Limit(profile.MaximalQPS), profile.MemberClientCount)
	keys, storage := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	require.NoError(t, traffic.SimulateKeyValueTraffic(ctx, &running, &profile, endpoints, clients, kind,
		traffic.RunTrafficLoopParam{
			QPSLimiter: limiter, KeyStore: keys, Storage: storage, Finish: finish,
			IDs: clients.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(),
			NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
		}))
	require.NoError(t, traffic.SimulateWatchTraffic(ctx, &running, &traffic.WatchDefault, endpoints, clients, kind,
		traffic.RunWatchLoopParam{
			QPSLimiter: limiter, KeyStore: keys, Storage: storage, Finish: finish,
			Config: traffic.WatchDefault, Logger: zap.NewNop(),
		}))
	require.NoError(t, traffic.SimulateCompactionTraffic(ctx, &running, &traffic.CompactionDefault, endpoints, clients, kind,
		traffic.RunCompactLoopParam{Period: time.Second, Finish: finish}))

	require.Eventually(t, func() bool {
		_, err := os.Stat("finish")
		return err == nil
	}, patience, 100*time.Millisecond, "the session did not create the file `finish`")
}
