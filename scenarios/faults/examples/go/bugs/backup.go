package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const backupLock = "/backup/lock"

// runBackup has three agents take turns at a backup under a leased lock.
//
// Bug: unlocking deletes the lock key whoever holds it by then. The twin
// deletes only the key that it created.
func runBackup(ctx context.Context, cli *clientv3.Client, fixed bool) {
	instances(3, func(name string) {
		every(ctx, 500*time.Millisecond, name, func() error {
			return withSession(ctx, cli, 2, func(live context.Context, s *concurrency.Session) error {
				held, err := lockBackup(live, cli, name, s.Lease())
				if err != nil {
					return err
				}
				defer retry(ctx, name+": unlock", func() (err error) {
					if fixed {
						_, err = txn(ctx, cli, held, clientv3.OpDelete(backupLock))
					} else {
						_, err = del(ctx, cli, backupLock)
					}
					return err
				})
				return backUp(live, cli, name, held)
			})
		})
	})
}

// lockBackup waits for the lock and returns a condition that is true while it is held.
func lockBackup(ctx context.Context, cli *clientv3.Client, name string, lease clientv3.LeaseID) (clientv3.Cmp, error) {
	for {
		resp, err := txn(ctx, cli, createdAt(backupLock, 0),
			clientv3.OpPut(backupLock, name, clientv3.WithLease(lease)))
		if err != nil {
			return clientv3.Cmp{}, err
		}
		if resp.Succeeded {
			return createdAt(backupLock, resp.Header.Revision), nil
		}
		sleep(ctx, 200*time.Millisecond)
	}
}

func backUp(ctx context.Context, cli *clientv3.Client, name string, held clientv3.Cmp) error {
	const parts = 4
	for part := 1; part <= parts; part++ {
		if !sleep(ctx, 300*time.Millisecond) { // copying one part
			return ctx.Err()
		}
		resp, err := txn(ctx, cli, held,
			clientv3.OpPut("/backup/progress", fmt.Sprintf("%s %d/%d", name, part, parts)))
		if err != nil {
			return err
		}
		if !resp.Succeeded {
			return errors.New("lock lost, backup abandoned")
		}
	}
	log.Printf("%s: backup complete", name)
	return nil
}
