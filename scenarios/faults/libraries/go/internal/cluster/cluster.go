// Package cluster connects to the cluster that the environment names.
package cluster

import (
	"context"
	"log"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	CallTimeout   = time.Second
	RetryPause    = 500 * time.Millisecond
	WriteInterval = 200 * time.Millisecond
)

// Config ends the program if ETCD_ENDPOINTS is not set.
func Config() clientv3.Config {
	endpoints := os.Getenv("ETCD_ENDPOINTS")
	if endpoints == "" {
		log.Fatal("ETCD_ENDPOINTS is not set")
	}
	return clientv3.Config{
		Endpoints:   strings.Split(endpoints, ","),
		Username:    os.Getenv("ETCD_USERNAME"),
		Password:    os.Getenv("ETCD_PASSWORD"),
		DialTimeout: 2 * time.Second,
	}
}

// Connect retries until it succeeds.
func Connect() *clientv3.Client {
	for {
		client, err := clientv3.New(Config())
		if err == nil {
			return client
		}
		log.Print("cannot connect: ", err)
		time.Sleep(RetryPause)
	}
}

// PutTime writes a value that differs on each call.
func PutTime(client *clientv3.Client, key string, options ...clientv3.OpOption) error {
	ctx, cancel := context.WithTimeout(context.Background(), CallTimeout)
	defer cancel()
	_, err := client.Put(ctx, key, time.Now().Format(time.RFC3339Nano), options...)
	return err
}
