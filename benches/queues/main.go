//go:build generated

package main

import (
	"encoding/json"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

// timeout limits the retries of a call, and the time without any progress.
const timeout = 2 * time.Minute

type results map[string]float64

func main() {
	command, arguments := os.Args[1], os.Args[2:]
	addresses := func() []string { return strings.Split(arguments[0], ",") }
	number := func(at int) int { return must(strconv.Atoi(arguments[at])) }
	measured := results{}
	switch command {
	case "flotilla":
		measured = acceptAll(flotillaWorkers(addresses(), arguments[1], number(3)), number(2), number(4))
	case "nats":
		consumer := createConsumer(addresses(), arguments[1])
		measured = acceptAll(consumer.workers(number(3)), number(2), number(4))
		consumer.delete()
	case "nats-fill":
		fillStream(addresses(), arguments[1], number(2), number(3))
	case "share":
		consumeShares(addresses(), arguments[1], arguments[2], number(3), number(4))
	case "work":
		work(openQueue(addresses(), arguments[1]), arguments[2], arguments[3])
	case "hold":
		measured = hold(addresses(), arguments[1], number(2), number(3), time.Duration(number(4))*time.Second)
	case "describe":
		measured = openQueue(addresses(), arguments[1]).progress()
	case "endpoint":
		measured = serveEndpoint(number(0))
	default:
		log.Fatalf("unknown command %q", command)
	}
	check(json.NewEncoder(os.Stdout).Encode(measured))
}

func must[T any](result T, err error) T {
	check(err)
	return result
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
