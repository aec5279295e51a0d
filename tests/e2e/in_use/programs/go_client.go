// Writes, watches, and keeps a lease and a lock with etcd's Go client.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

const call, round, quiet = 5 * time.Second, time.Second, 45 * time.Second

var client *clientv3.Client
var stop = make(chan os.Signal, 1)

func main() {
	for err := connect(); err != nil; err = connect() {
		fmt.Println("error:", err)
		time.Sleep(round)
	}
	for _, every := range []time.Duration{round, quiet} {
		key, isBusy := fmt.Sprint("go/", os.Getenv("INSTANCE"), "/", every), every == round
		go repeat(every, func() error { return write(key) })
		go repeat(round, func() error { return watch(key, isBusy) })
	}
	signal.Notify(stop, syscall.SIGTERM)
	repeat(round, lead)
}

func connect() (err error) {
	ca, _ := os.ReadFile("ca.pem")
	token, _ := os.ReadFile("token")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	client, err = clientv3.New(clientv3.Config{
		Endpoints:            strings.Split(os.Getenv("ENDPOINTS"), ","),
		TLS:                  &tls.Config{RootCAs: roots},
		Username:             "token",
		Password:             strings.TrimSpace(string(token)),
		DialTimeout:          call,
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: call,
	})
	return err
}

func repeat(every time.Duration, job func() error) {
	for ; ; time.Sleep(every) {
		if err := job(); err != nil {
			fmt.Println("error:", err)
		}
	}
}

func write(key string) error {
	limited, cancel := context.WithTimeout(context.Background(), call)
	defer cancel()
	written, err := client.Put(limited, key, time.Now().String())
	if err != nil {
		return err
	}
	read, err := client.Get(limited, key)
	if err != nil {
		return err
	}
	if len(read.Kvs) == 0 || read.Kvs[0].ModRevision < written.Header.Revision {
		fmt.Println("wrong: read", read.Kvs, "after revision", written.Header.Revision)
	}
	fmt.Println("ok write")
	return nil
}

func watch(key string, isBusy bool) error {
	var version int64
	for response := range client.Watch(context.Background(), key) {
		if err := response.Err(); err != nil {
			return fmt.Errorf("the watch of %s: %w", key, err)
		}
		if len(response.Events) == 0 {
			fmt.Println("wrong: a response without events")
		}
		for _, event := range response.Events {
			if version != 0 && event.Kv.Version != version+1 {
				fmt.Println("wrong: version", event.Kv.Version, "after", version)
			}
			version = event.Kv.Version
		}
		if isBusy {
			fmt.Println("ok watch")
		}
	}
	return errors.New("the watch has ended")
}

// The lease outlasts the 15 seconds in which the client notices a silent node.
func lead() error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(30))
	if err != nil {
		return err
	}
	defer session.Close()
	alive, cancel := context.WithCancel(context.Background())
	go func() {
		select {
		case <-session.Done():
			cancel()
		case <-stop:
			session.Close()
			os.Exit(0)
		}
	}()
	if err := concurrency.NewMutex(session, "go/lock").Lock(alive); err != nil && alive.Err() == nil {
		return fmt.Errorf("waiting for the lock: %w", err)
	}
	for ; alive.Err() == nil; time.Sleep(round) {
		fmt.Println("ok lead")
	}
	fmt.Println("lost: the lease")
	return nil
}
