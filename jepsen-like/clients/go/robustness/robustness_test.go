// Runs the traffic and the checkers of etcd's robustness tests. The shell test robustness.t starts an empty cluster and
// injects the faults.
package robustness

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap/zaptest"
)

const patience = 5 * time.Minute

var endpoints = flag.String("endpoints", "", "client URLs of the members, separated by commas")

func TestEtcdTraffic(t *testing.T)       { run(t, traffic.EtcdPutDeleteLease) }
func TestKubernetesTraffic(t *testing.T) { run(t, traffic.Kubernetes) }

func run(t *testing.T, kind traffic.Traffic) {
	require.NotEmpty(t, *endpoints, "-endpoints is missing")
	reports := record(t, strings.Split(*endpoints, ","), kind)
	check := func() validate.RobustnessResult {
		requests, err := persisted(reports)
		require.NoError(t, err)
		config := validate.Config{ExpectRevisionUnique: kind.ExpectUniqueRevision()}
		return validate.ValidateAndReturnVisualize(zaptest.NewLogger(t), config, reports, requests, patience)
	}
	result := check()
	require.NoError(t, result.Error())
	// Check each status too, because a checker that was skipped also reports no error.
	for _, checker := range []validate.Result{result.Linearization.Result, result.Watch, result.Serializable} {
		require.Equal(t, validate.Success, checker.Status)
	}

	t.Log("The history is valid. Now each checker must find a planted error.")
	dropEvent(t, reports)
	require.ErrorContains(t, check().Watch.Error(), "broke Reliable")
	miscount(t, reports, func(asked, current int64) bool { return 0 < asked && asked < current })
	require.Equal(t, validate.Failure, check().Serializable.Status)
	miscount(t, reports, func(asked, _ int64) bool { return asked == 0 })
	require.Equal(t, validate.Failure, check().Linearization.Status)
}

// dropEvent plants a gap in one watch by removing its second response with events.
func dropEvent(t *testing.T, reports []report.ClientReport) {
	isEmpty := func(response model.WatchResponse) bool { return len(response.Events) == 0 }
	for _, client := range reports {
		for i, watch := range client.Watch {
			if responses := slices.DeleteFunc(slices.Clone(watch.Responses), isEmpty); len(responses) >= 3 {
				client.Watch[i].Responses = slices.Delete(responses, 1, 2)
				return
			}
		}
	}
	t.Fatal("no watch has three responses with events")
}

// miscount plants a wrong count in the first range response whose requested and current revisions satisfy matches.
func miscount(t *testing.T, reports []report.ClientReport, matches func(asked, current int64) bool) {
	for _, client := range reports {
		for _, operation := range client.KeyValue {
			request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
			if response.Range != nil && matches(request.Range.Revision, response.Revision) {
				response.Range.Count++
				return
			}
		}
	}
	t.Fatal("no such read succeeded")
}
