//go:build generated

package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"
)

// serveEndpoint measures from the first message to the last. It counts each id once.
func serveEndpoint(count int) results {
	var mutex sync.Mutex
	var begin time.Time
	ids := make(map[string]struct{}, count)
	elapsed := make(chan time.Duration, 1)
	server := http.Server{Handler: http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		must(io.Copy(io.Discard, request.Body))
		response.WriteHeader(http.StatusNoContent)
		id := request.Header.Get("webhook-id")
		mutex.Lock()
		defer mutex.Unlock()
		if _, isRepeated := ids[id]; isRepeated {
			return
		}
		ids[id] = struct{}{}
		if len(ids) == 1 {
			begin = time.Now()
		}
		if len(ids) == count {
			elapsed <- time.Since(begin)
		}
	})}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() {
		if err := server.Serve(listener); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()
	fmt.Printf("http://%s/\n", listener.Addr())
	rate := float64(count) / (<-elapsed).Seconds()
	check(server.Shutdown(context.Background()))
	return results{"rate": rate}
}
