package main

import (
	"context"
	"errors"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
)

const (
	electionPrefix = "/elections/scheduler"
	service        = "/services/web"
)

func lock(session *concurrency.Session, _ string) error {
	mutex := concurrency.NewMutex(session, "/locks/report")
	if err := within(session, watchTimeout, mutex.Lock); err != nil {
		return err
	}
	if err := writeAsOwner(session, mutex.IsOwner(), "/data/report"); err != nil {
		return err
	}
	return within(session, callTimeout, mutex.Unlock)
}

func lead(session *concurrency.Session, name string) error {
	election := concurrency.NewElection(session, electionPrefix)
	campaign := func(ctx context.Context) error { return election.Campaign(ctx, name) }
	if err := within(session, watchTimeout, campaign); err != nil {
		return err
	}
	isLeader := clientv3.Compare(clientv3.CreateRevision(election.Key()), "=", election.Rev())
	if err := writeAsOwner(session, isLeader, "/data/schedule"); err != nil {
		return err
	}
	return within(session, callTimeout, election.Resign)
}

// A lease can expire before its session notices, so etcd must check each write.
func writeAsOwner(session *concurrency.Session, isOwner clientv3.Cmp, key string) error {
	write := func(ctx context.Context) error {
		put := clientv3.OpPut(key, time.Now().Format(time.RFC3339Nano))
		response, err := session.Client().Txn(ctx).If(isOwner).Then(put).Commit()
		if err == nil && !response.Succeeded {
			return errors.New("no longer the owner")
		}
		return err
	}
	for range 3 {
		if err := within(session, callTimeout, write); err != nil {
			return err
		}
		time.Sleep(pause)
	}
	return nil
}

func observe(session *concurrency.Session, name string) error {
	return within(session, watchTimeout, func(ctx context.Context) error {
		for leader := range concurrency.NewElection(session, electionPrefix).Observe(ctx) {
			log.Printf("%s sees the leader %s", name, leader.Kvs[0].Value)
		}
		return nil
	})
}

// Each round writes the key, because a restored snapshot can hold the lease without the key.
func announce(session *concurrency.Session, name string) error {
	manager, err := endpoints.NewManager(session.Client(), service)
	if err != nil {
		return err
	}
	return within(session, callTimeout, func(ctx context.Context) error {
		endpoint := endpoints.Endpoint{Addr: name + ":8080"}
		return manager.AddEndpoint(ctx, service+"/"+name, endpoint, clientv3.WithLease(session.Lease()))
	})
}

func discover(session *concurrency.Session, name string) error {
	manager, err := endpoints.NewManager(session.Client(), service)
	if err != nil {
		return err
	}
	return within(session, watchTimeout, func(ctx context.Context) error {
		changes, err := manager.NewWatchChannel(ctx)
		if err != nil {
			return err
		}
		// A new channel starts with a full list, and does not report earlier deletions.
		known := endpoints.Key2EndpointMap{}
		for updates := range changes {
			before := len(known)
			for _, update := range updates {
				if update.Op == endpoints.Add {
					known[update.Key] = update.Endpoint
				} else {
					delete(known, update.Key)
				}
			}
			if len(known) != before {
				log.Printf("%s sees %d endpoints", name, len(known))
			}
		}
		return nil
	})
}
