// Load writes or watches keys until it is killed. It prints revision, key and value of each acknowledged write, or
// of each event.
//
// Usage: load write|watch ENDPOINTS
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	prefix  = "/load/"
	writers = 4
	pause   = 40 * time.Millisecond
	timeout = 3 * time.Second
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: load write|watch ENDPOINTS")
	}
	client, err := clientv3.NewFromURLs(strings.Split(os.Args[2], ","))
	if err != nil {
		log.Fatal(err)
	}
	switch os.Args[1] {
	case "write":
		for range writers {
			go write(client)
		}
		select {}
	case "watch":
		watch(client)
	default:
		log.Fatalf("%s is neither write nor watch", os.Args[1])
	}
}

// write puts keys forever. A failed put may have taken effect, so each attempt uses a new key.
func write(client *clientv3.Client) {
	for range time.Tick(pause) {
		key, value := prefix+rand.Text(), rand.Text()
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		if response, err := client.Put(ctx, key, value); err == nil {
			fmt.Println(response.Header.Revision, key, value)
		}
		cancel()
	}
}

// watch prints every event. The etcd client resumes the watch by itself if its member fails.
func watch(client *clientv3.Client) {
	for response := range client.Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if err := response.Err(); err != nil {
			log.Fatal(err)
		}
		for _, event := range response.Events {
			fmt.Println(event.Kv.ModRevision, string(event.Kv.Key), string(event.Kv.Value))
		}
	}
}
