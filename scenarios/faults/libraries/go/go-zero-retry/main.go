// Follows the instances of a service with go-zero's subscriber.
//
// The old release repeats a failed watch without a pause:
// https://github.com/zeromicro/go-zero/pull/5347
package main

import (
	"log"
	"os"
	"time"

	"github.com/zeromicro/go-zero/core/discov"
	"github.com/zeromicro/go-zero/core/proc"

	"libraries/internal/cluster"
)

func main() {
	// go-zero's handler would delay the exit by 5.5 seconds.
	proc.AddWrapUpListener(func() { os.Exit(0) })
	subscribe("/services/web")
	writer := cluster.Connect()
	for {
		_ = cluster.PutTime(writer, "/services/web/1")
		time.Sleep(cluster.WriteInterval)
	}
}

func subscribe(service string) {
	config := cluster.Config()
	var options []discov.SubOption
	if config.Username != "" {
		options = append(options, discov.WithSubEtcdAccount(config.Username, config.Password))
	}
	for {
		_, err := discov.NewSubscriber(config.Endpoints, service, options...)
		if err == nil {
			return
		}
		log.Print("cannot subscribe: ", err)
		time.Sleep(cluster.RetryPause)
	}
}
