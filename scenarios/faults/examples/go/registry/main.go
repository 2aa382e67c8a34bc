// Registers a service in etcd. Without -fixed, it has a common bug: it never
// registers again after it has lost its lease.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func main() {
	fixed := flag.Bool("fixed", false, "register again after the lease is lost")
	flag.Parse()
	client := connect()
	for ; ; time.Sleep(500 * time.Millisecond) {
		renewals, err := register(client)
		if err != nil {
			log.Print("cannot register: ", err)
			continue
		}
		log.Print("registered")
		for range renewals {
			// The channel closes when the lease is lost.
		}
		if !*fixed {
			select {} // The bug: the service runs on, but nobody can find it.
		}
	}
}

func register(client *clientv3.Client) (<-chan *clientv3.LeaseKeepAliveResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	lease, err := client.Grant(ctx, 3)
	if err != nil {
		return nil, err
	}
	if _, err := client.Put(ctx, "/services/web/1", "up", clientv3.WithLease(lease.ID)); err != nil {
		return nil, err
	}
	return client.KeepAlive(context.Background(), lease.ID)
}

func connect() *clientv3.Client {
	endpoints := os.Getenv("ETCD_ENDPOINTS")
	if endpoints == "" {
		log.Fatal("ETCD_ENDPOINTS is not set")
	}
	for ; ; time.Sleep(500 * time.Millisecond) {
		client, err := clientv3.New(clientv3.Config{
			Endpoints:   strings.Split(endpoints, ","),
			Username:    os.Getenv("ETCD_USERNAME"),
			Password:    os.Getenv("ETCD_PASSWORD"),
			DialTimeout: 2 * time.Second,
		})
		if err == nil {
			return client
		}
		log.Print("cannot connect: ", err)
	}
}
