// Package devcluster runs real nodes for tests, with the binary in FLOTILLA_BIN.
package devcluster

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Cluster is a `flotilla dev` process with its nodes.
type Cluster struct {
	Bootstrap []string
	Directory string
	process   *exec.Cmd
	closeIn   func() error
}

// Binary returns the path of the binary, or skips the test.
func Binary(t *testing.T) string {
	t.Helper()
	binary := os.Getenv("FLOTILLA_BIN")
	if binary == "" {
		t.Skip("FLOTILLA_BIN is not set, so nothing is tested against real nodes")
	}
	return binary
}

// ForTest starts a cluster that stops with the test.
func ForTest(t *testing.T, firstPort, nodes int, arguments ...string) *Cluster {
	t.Helper()
	cluster, err := Start(Binary(t), firstPort, nodes, arguments...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Stop)
	return cluster
}

// Start returns when all nodes are ready. They use free ones of the 200 ports from firstPort.
func Start(binary string, firstPort, nodes int, arguments ...string) (*Cluster, error) {
	port, err := freePorts(firstPort, 10*nodes)
	if err != nil {
		return nil, err
	}
	directory, err := os.MkdirTemp("", "flotilla-go-broker")
	if err != nil {
		return nil, err
	}
	c := &Cluster{Directory: directory, process: Command(binary, append([]string{
		"dev", "--supervised", "--nodes", strconv.Itoa(nodes), "--base-port", strconv.Itoa(port), "--data-dir", directory,
		"--set", "listen.connect=off", "--set", "listen.kafka=off",
	}, arguments...)...)}
	var log strings.Builder
	c.process.Stderr = &log
	// With --supervised, the cluster stops when this pipe closes, even if the test process is killed.
	stdin, _ := c.process.StdinPipe()
	stdout, _ := c.process.StdoutPipe()
	c.closeIn = stdin.Close
	if err := c.process.Start(); err != nil {
		os.RemoveAll(directory)
		return nil, err
	}
	limit := time.AfterFunc(time.Minute, func() { c.process.Process.Kill() })
	defer limit.Stop()
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	fields := strings.Fields(line)
	if len(fields) < 3 || fields[0] != "ready:" {
		c.Stop()
		return nil, fmt.Errorf("the cluster has not started: %s", log.String())
	}
	c.Bootstrap = strings.Split(fields[2], ",")
	return c, nil
}

// Command leaves out variables such as FLOTILLA_BIN: a node refuses those that are not settings.
func Command(binary string, arguments ...string) *exec.Cmd {
	command := exec.Command(binary, arguments...)
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "FLOTILLA_") {
			command.Env = append(command.Env, variable)
		}
	}
	return command
}

// Kill ends a node without warning. The first node has the index 0.
func (c *Cluster) Kill(index int) error {
	text, err := os.ReadFile(filepath.Join(c.Directory, fmt.Sprintf("node-%d.pid", index+1)))
	if err != nil {
		return err
	}
	id, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return err
	}
	process, err := os.FindProcess(id)
	if err != nil {
		return err
	}
	return process.Kill()
}

// Stop ends the nodes and deletes their data.
func (c *Cluster) Stop() {
	c.closeIn()
	c.process.Wait()
	os.RemoveAll(c.Directory)
}

func freePorts(firstPort, count int) (int, error) {
	free := 0
	for port := firstPort; port < firstPort+200; port++ {
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			free = 0
			continue
		}
		listener.Close()
		if free++; free == count {
			return port - count + 1, nil
		}
	}
	return 0, fmt.Errorf("no %d consecutive ports from %d to %d are free", count, firstPort, firstPort+199)
}
