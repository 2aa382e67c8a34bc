// Move is the client of a cluster that moves from etcd to detcd. It reads etcdctl's variables for TLS and the user.
//
// Usage: move fill ENDPOINTS MEGABYTES
//
//	move observe ENDPOINTS FILE
//
// fill writes random values of 1.9 KB, two of which fit into a page of etcd.
// observe writes, watches and renews leases until SIGTERM, and then fails if it has lost a write, an event or a lease.
// FILE gets the time of each acknowledgement.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	lifetime    = 20 * time.Minute
	valueBytes  = 1900
	putsPerFill = 125
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: move fill ENDPOINTS MEGABYTES | move observe ENDPOINTS FILE")
	}
	time.AfterFunc(lifetime, func() { log.Fatalf("still running after %s", lifetime) })
	client := connect(strings.Split(os.Args[2], ","))
	switch os.Args[1] {
	case "fill":
		fill(client, must(strconv.Atoi(os.Args[3])))
	case "observe":
		observe(client, must(os.Create(os.Args[3])))
	default:
		log.Fatalf("%s is neither fill nor observe", os.Args[1])
	}
}

func connect(endpoints []string) *clientv3.Client {
	user, password, _ := strings.Cut(os.Getenv("ETCDCTL_USER"), ":")
	config := must(clientv3.NewClientConfig(&clientv3.ConfigSpec{
		Endpoints: endpoints,
		Auth:      &clientv3.AuthConfig{Username: user, Password: password},
		Secure: &clientv3.SecureConfig{
			Cacert:            os.Getenv("ETCDCTL_CACERT"),
			Cert:              os.Getenv("ETCDCTL_CERT"),
			Key:               os.Getenv("ETCDCTL_KEY"),
			InsecureTransport: true,
		},
	}, zap.NewNop()))
	config.Logger = zap.NewNop()
	return must(clientv3.New(*config))
}

func fill(client *clientv3.Client, megabytes int) {
	value := make([]byte, valueBytes)
	for first := 0; first*valueBytes < megabytes*1e6; {
		var puts []clientv3.Op
		for number := range putsPerFill {
			must(rand.Read(value))
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/filler/%08d", first+number), string(value)))
		}
		if _, err := client.Txn(context.Background()).Then(puts...).Commit(); err != nil {
			log.Print(err)
			time.Sleep(time.Second)
			continue
		}
		first += putsPerFill
	}
}
