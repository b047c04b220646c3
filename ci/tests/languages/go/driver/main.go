// The driver that drivers.rs describes, in Go.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"

	"tribunaltest/tribunal"
)

var (
	connectionCount atomic.Int64
	gate            = make(chan struct{})
)

type connection int64

func connect(address string) (tribunal.Connection, error) {
	if address == "nowhere" {
		return nil, errors.New(address)
	}
	return connection(connectionCount.Add(1)), nil
}

func (c connection) Perform(f string, key, value any) (tribunal.Outcome, error) {
	text, _ := value.(string)
	switch f {
	case "fail":
		return tribunal.Fail(text), nil
	case "info":
		return tribunal.Info(text), nil
	case "failed":
		return tribunal.Failed(text), nil
	case "error":
		return nil, errors.New(text)
	case "panic":
		panic(text)
	case "no-outcome":
		return nil, nil
	case "connection":
		return tribunal.OK(c), nil
	case "nodes":
		return tribunal.OK(tribunal.Nodes), nil
	case "unsendable":
		return tribunal.OK(struct{ hidden int }{1}), nil
	case "bytes":
		return tribunal.OK([]byte(text)), nil
	case "parse":
		err := tribunal.Unmarshal([]byte(text), &value)
		return tribunal.OK([]any{key, value}), err
	case "parse-stored":
		value = tribunal.ParseStored([]byte(text))
	case "parse-as-usual":
		var answer map[string]any
		err := json.Unmarshal([]byte(text), &answer)
		return tribunal.OK(answer["count"]), err
	case "parse-typed":
		var answer struct{ Count uint8 }
		err := tribunal.Unmarshal([]byte(text), &answer)
		return tribunal.OK(answer.Count), err
	case "parse-typed-as-usual":
		var count uint8
		err := json.Unmarshal([]byte(text), &count)
		return tribunal.OK(count), err
	case "assert-type":
		return tribunal.OK(value.(int64)), nil
	case "wait":
		<-gate
	case "open-gate":
		close(gate)
	case "print":
		fmt.Println(value)
	}
	return tribunal.OK([]any{key, value}), nil
}

func (connection) Close() error {
	return nil
}

func main() {
	fmt.Println("before the first request")
	tribunal.ServeDriver(connect)
}
