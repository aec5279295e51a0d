// Uses etcd's Go client in the way that the first argument names, on the endpoints that follow.
// It repeats nothing by itself, so every repetition is one of the library.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const patience = time.Minute

var endpoints = os.Args[2:]
var signals = make(chan os.Signal, 8)
var background = context.Background()

func main() {
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2)
	map[string]func(){"writes": writes, "calls": calls, "stalled": stalled, "load": load}[os.Args[1]]()
}

func connect(options ...grpc.DialOption) *clientv3.Client {
	quiet := zap.NewProductionConfig()
	quiet.Level.SetLevel(zap.FatalLevel)
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialOptions: options, LogConfig: &quiet})
	must("connect", err)
	return client
}

func must(what string, err error) {
	if err != nil {
		fail("%s: %v", what, err)
	}
}

func fail(format string, values ...interface{}) {
	fmt.Fprintf(os.Stderr, format+"\n", values...)
	os.Exit(1)
}

// Prints the error of each kind of write.
func writes() {
	client := connect()
	_, put := client.Put(background, "a", "1")
	_, deleted := client.Delete(background, "a")
	_, txn := client.Txn(background).Then(clientv3.OpPut("a", "1")).Commit()
	_, granted := client.Grant(background, 60)
	fmt.Printf("%v\n%v\n%v\n%v\n", put, deleted, txn, granted)
}

// Makes each kind of call. If only one endpoint serves them, each meets all others first.
func calls() {
	client := connect()
	ctx, cancel := context.WithTimeout(background, patience)
	defer cancel()
	for _, call := range []func() error{
		func() error { _, err := client.Put(ctx, "a", "1"); return err },
		func() error { _, err := client.Get(ctx, "a"); return err },
		func() error { _, err := client.Put(ctx, "a", "2"); return err },
		func() error { _, err := client.Txn(ctx).Then(clientv3.OpDelete("a")).Commit(); return err },
		func() error {
			lease, err := client.Grant(ctx, 60)
			must("grant", err)
			_, err = client.KeepAliveOnce(ctx, lease.ID)
			return err
		},
		func() error {
			watcher := clientv3.NewWatcher(client)
			defer watcher.Close()
			first := <-watcher.Watch(ctx, "a", clientv3.WithCreatedNotify())
			return first.Err()
		},
	} {
		must("call", call())
	}
}

type heldConn struct {
	net.Conn
	gate *sync.Mutex
}

func (conn heldConn) Read(bytes []byte) (int, error) {
	count, err := conn.Conn.Read(bytes)
	conn.gate.Lock()
	defer conn.gate.Unlock()
	return count, err
}

// Receives nothing while a long read uses up the window. SIGUSR1 starts a put, and the next one ends
// the stall.
func stalled() {
	var gate sync.Mutex
	client := connect(grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
		conn, err := net.Dial("tcp", endpoints[0])
		return heldConn{conn, &gate}, err
	}))
	_, err := client.Put(background, "long", strings.Repeat("x", 200000))
	must("put", err)
	gate.Lock()
	go client.Get(background, "long")
	<-signals
	go func() { <-signals; gate.Unlock() }()
	_, err = client.Put(background, "order", "one")
	fmt.Println(err)
}

// Ends at the first call that fails, write that happens twice, or watch or lease that is lost. It
// prints a line for every 50 writes. SIGUSR2 pauses and continues the calls, and SIGUSR1 ends it.
func load() {
	client := connect()
	lease, err := client.Grant(background, 60)
	must("grant", err)
	renewals, err := client.KeepAlive(clientv3.WithRequireLeader(background), lease.ID)
	must("keep alive", err)
	go func() {
		for range renewals {
		}
		fail("the lease is no longer kept alive")
	}()
	var written, seen, quiet int64
	watch(client, "busy/", &seen)
	watch(client, "quiet/", &quiet)

	var running sync.RWMutex
	write := func(client *clientv3.Client) {
		running.RLock()
		defer running.RUnlock()
		ctx, cancel := context.WithTimeout(background, patience)
		defer cancel()
		number := atomic.AddInt64(&written, 1)
		key := fmt.Sprint("busy/", number)
		_, err := client.Put(ctx, key, "v", clientv3.WithLease(lease.ID))
		must("put", err)
		got, err := client.Get(ctx, key)
		must("get", err)
		if got.Count != 1 || got.Kvs[0].Version != 1 {
			fail("%s is %v", key, got.Kvs)
		}
		if number%50 == 0 {
			fmt.Println("written")
		}
	}
	repeat := func(pause time.Duration, act func()) {
		for ; ; time.Sleep(pause) {
			act()
		}
	}
	for i := 0; i < 8; i++ {
		go repeat(10*time.Millisecond, func() { write(client) })
	}
	go repeat(50*time.Millisecond, func() {
		fresh := connect()
		defer fresh.Close()
		write(fresh)
	})

	for ; ; running.Unlock() {
		isLast := <-signals == syscall.SIGUSR1
		running.Lock()
		if isLast {
			break
		}
		fmt.Println("paused")
		<-signals
	}
	_, err = client.Put(background, "quiet/1", "v")
	must("put", err)
	for atomic.LoadInt64(&quiet) < 1 || atomic.LoadInt64(&seen) < written {
		time.Sleep(10 * time.Millisecond)
	}
}

// Counts the keys that are created under the prefix.
func watch(client *clientv3.Client, prefix string, count *int64) {
	responses := client.Watch(background, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-responses
	go func() {
		keys := map[string]bool{}
		for response := range responses {
			must("watch of "+prefix, response.Err())
			if len(response.Events) == 0 {
				fail("the watch of %s got a response without events", prefix)
			}
			for _, event := range response.Events {
				if keys[string(event.Kv.Key)] {
					fail("%s is reported twice", event.Kv.Key)
				}
				keys[string(event.Kv.Key)] = true
				atomic.AddInt64(count, 1)
			}
		}
		fail("the watch of %s has ended", prefix)
	}()
}
