// The driver of NAME: the client that Tribunal tests it with (see docs/own-system.md).
//
// Change connect, Perform and Close for your system. The package tribunal talks to Tribunal.
package main

import (
	"bufio"
	"net"
	"time"

	"tribunaltest/tribunal"
)

const port = "7000"

// node is a client's connection to a node.
type node struct {
	socket net.Conn
	lines  *bufio.Reader
}

// connect opens a connection for one client. An error counts as Fail, since nothing was sent.
func connect(address string) (tribunal.Connection, error) {
	socket, err := net.DialTimeout("tcp", net.JoinHostPort(address, port), time.Second)
	if err != nil {
		return nil, err
	}
	return &node{socket, bufio.NewReader(socket)}, nil
}

// Perform sends one operation to the node, and returns its outcome:
//
//	tribunal.OK(value)  it took effect; value is what a read returned
//	tribunal.Fail(why)  it did not take effect, and never will; why is "" for a cas that found a
//	                    different value
//	tribunal.Info(why)  unknown: it may have taken effect, or may do so later
//
// An error, such as a timeout, counts as Info. An answer that cannot be parsed makes the run unknown,
// and so does tribunal.Unreadable, for one of the wrong shape.
//
// A whole number in key or value is an int64.
func (n *node) Perform(f string, key, value any) (tribunal.Outcome, error) {
	line, err := n.exchange([]any{f, key, value})
	if err != nil {
		return nil, err
	}

	// json.Unmarshal would round large numbers.
	var answer map[string]any
	if err := tribunal.Unmarshal(line, &answer); err != nil {
		return nil, err
	}

	if result, isOK := answer["ok"]; isOK {
		return tribunal.OK(result), nil
	}
	if why, isRefused := reason(answer, "no"); isRefused {
		return tribunal.Fail(why), nil
	}
	if why, isUnknown := reason(answer, "unknown"); isUnknown {
		return tribunal.Info(why), nil
	}
	return nil, tribunal.Unreadable(line)
}

// reason returns a field of an answer if it is a text, or "" if it is null.
func reason(answer map[string]any, name string) (why string, isReason bool) {
	field, isPresent := answer[name]
	why, isText := field.(string)
	return why, isText || isPresent && field == nil
}

func (n *node) Close() error {
	return n.socket.Close()
}

// exchange sends a request as a line of JSON, and returns the line of its answer.
func (n *node) exchange(request any) ([]byte, error) {
	line, err := tribunal.Marshal(request)
	if err != nil {
		return nil, err
	}

	if err := n.socket.SetDeadline(time.Now().Add(3 * time.Second)); err != nil {
		return nil, err
	}
	if _, err := n.socket.Write(append(line, '\n')); err != nil {
		return nil, err
	}
	return n.lines.ReadBytes('\n')
}

func main() {
	tribunal.ServeDriver(connect)
}
