package robustness

import (
	"fmt"
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

type events map[model.Event]bool

// persisted reconstructs the requests that took effect, in order, from the clients' reports. etcd's own tests read
// these requests from etcd's write-ahead log.
//
// Most writes are ordered by the revision in their response. But a failed request has no response, and the response to
// a lease revocation does not say whether it deleted keys. These two kinds of requests are matched to revisions by
// comparing their effects with the watch events.
func persisted(reports []report.ClientReport) ([]model.EtcdRequest, error) {
	var grants, failed, failedCompactions []model.EtcdRequest
	writes, revocations := map[int64]model.EtcdRequest{}, map[int64][]model.EtcdRequest{}
	var operations []porcupine.Operation
	for _, client := range reports {
		operations = append(operations, client.KeyValue...)
	}
	for _, operation := range operations {
		request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
		switch {
		case response.Error != "" && request.Type == model.Compact:
			failedCompactions = append(failedCompactions, request)
		case response.Error != "":
			failed = append(failed, request)
		case request.Type == model.LeaseGrant:
			grants = append(grants, request)
		case request.Type == model.LeaseRevoke:
			revocations[response.Revision] = append(revocations[response.Revision], request)
		case response.Txn != nil && wrote(request.Txn, response.Txn):
			if _, taken := writes[response.Revision]; taken {
				return nil, fmt.Errorf("two writes have revision %d", response.Revision)
			}
			writes[response.Revision] = request
		}
	}

	state := model.DeterministicModel(model.ModelKeys(operations)).Init().(model.EtcdState)
	for _, grant := range grants {
		state, _ = state.Step(grant)
	}
	var ordered []model.EtcdRequest
	seen, last := watched(reports), report.OperationsMaxRevision(reports)
	for revision := int64(2); revision <= last; revision++ {
		request, found := writes[revision]
		if !found {
			request, found = cause(state, seen[revision], slices.Concat(revocations[revision], failed))
		}
		if !found {
			return nil, fmt.Errorf("no request explains revision %d with the events %v", revision, seen[revision])
		}
		ordered = append(ordered, request)
		state, _ = state.Step(request)
	}
	// Include the failed compactions, so that etcd's checker tries both outcomes for them. It would assume that an
	// unlisted compaction had no effect.
	return slices.Concat(grants, ordered, failedCompactions), nil
}

func wrote(request *model.TxnRequest, response *model.TxnResponse) bool {
	branch := request.OperationsOnSuccess
	if response.Failure {
		branch = request.OperationsOnFailure
	}
	for i, operation := range branch {
		if operation.Type == model.PutOperation || response.Results[i].Deleted > 0 {
			return true
		}
	}
	return false
}

func watched(reports []report.ClientReport) map[int64]events {
	seen := map[int64]events{}
	for _, client := range reports {
		for _, watch := range client.Watch {
			for _, response := range watch.Responses {
				for _, event := range response.Events {
					if seen[event.Revision] == nil {
						seen[event.Revision] = events{}
					}
					seen[event.Revision][event.Event] = true
				}
			}
		}
	}
	return seen
}

// cause returns the first candidate that produces exactly these events.
func cause(state model.EtcdState, seen events, candidates []model.EtcdRequest) (model.EtcdRequest, bool) {
	for _, request := range candidates {
		next, _ := state.Step(request)
		if next.Revision > state.Revision && maps.Equal(changes(state, next), seen) {
			return request, true
		}
	}
	return model.EtcdRequest{}, false
}

func changes(before, after model.EtcdState) events {
	changed := events{}
	for i, value := range after.KeyValues {
		if value == nil && before.KeyValues[i] != nil {
			changed[model.Event{Type: model.DeleteOperation, Key: after.Keys[i]}] = true
		} else if value != nil && value.ModRevision == after.Revision {
			changed[model.Event{Type: model.PutOperation, Key: after.Keys[i], Value: value.Value}] = true
		}
	}
	return changed
}
