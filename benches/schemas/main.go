// Command load reads the schemas with the ids 1 to COUNT from a schema registry, and prints its rate as a JSON object.
//
//	load ADDRESS COUNT CONNECTIONS SECONDS
//
// It uses connections directly, because Go's HTTP client would take more CPU time than the registry. The schema with the id N
// must have the name OrderN_.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"time"
)

const responseTimeout = 30 * time.Second

func main() {
	address := os.Args[1]
	count := must(strconv.Atoi(os.Args[2]))
	connections := must(strconv.Atoi(os.Args[3]))
	duration := must(time.ParseDuration(os.Args[4] + "s"))
	begin := time.Now()
	results := make(chan int)
	for first := 0; first < connections; first++ {
		go func(first int) { results <- read(address, first, count, begin.Add(duration)) }(first)
	}
	total := 0
	for index := 0; index < connections; index++ {
		total += <-results
	}
	fmt.Printf("{\"count\": %d, \"reads\": %f}\n", total, float64(total)/time.Since(begin).Seconds())
}

// read returns the number of responses until the end.
func read(address string, first, count int, end time.Time) int {
	requests, names := make([][]byte, count), make([][]byte, count)
	for index := range requests {
		requests[index] = fmt.Appendf(nil, "GET /schemas/ids/%d HTTP/1.1\r\nHost: %s\r\nAccept: application/vnd.schemaregistry.v1+json\r\n\r\n", index+1, address)
		names[index] = fmt.Appendf(nil, "Order%d_", index+1)
	}
	connection := must(net.Dial("tcp", address))
	defer connection.Close()
	must(0, connection.SetDeadline(end.Add(responseTimeout)))
	responses := bufio.NewReaderSize(connection, 1<<16)
	buffer := make([]byte, 1<<16)
	done := 0
	for ; time.Now().Before(end); done++ {
		index := (first + done) % count
		must(connection.Write(requests[index]))
		body := buffer[:readHead(responses)]
		must(io.ReadFull(responses, body))
		if !bytes.Contains(body, names[index]) {
			log.Fatalf("the response for id %d is %s", index+1, body)
		}
	}
	return done
}

// readHead returns the length of the body.
func readHead(responses *bufio.Reader) int {
	if status := must(responses.ReadSlice('\n')); !bytes.HasPrefix(status, []byte("HTTP/1.1 200")) {
		log.Fatalf("a response has the status %s", status)
	}
	length := 0
	for {
		name, value, isField := bytes.Cut(must(responses.ReadSlice('\n')), []byte(":"))
		if !isField {
			return length
		}
		if bytes.EqualFold(name, []byte("content-length")) {
			length = must(strconv.Atoi(string(bytes.TrimSpace(value))))
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
