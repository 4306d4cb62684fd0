package origin_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// These servers know just enough to deliver numbers. The packages redis and nats test with the real ones.

func listen(t *testing.T, serve func(net.Conn)) (address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go func() {
				defer c.Close()
				serve(c)
			}()
		}
	}()
	return listener.Addr().String()
}

func resp(value any) string {
	switch v := value.(type) {
	case int:
		return fmt.Sprintf(":%d\r\n", v)
	case string:
		return fmt.Sprintf("$%d\r\n%s\r\n", len(v), v)
	}
	list := value.([]any)
	text := fmt.Sprintf("*%d\r\n", len(list))
	for _, element := range list {
		text += resp(element)
	}
	return text
}

// playRedis serves one connection. All of them share the stream, which has the numbers up to added.
func playRedis(t *testing.T, c net.Conn, numbers <-chan int, added *atomic.Int64) {
	entry := func(n int) any { return []any{fmt.Sprint(n, "-0"), []any{"data", strconv.Itoa(n)}} }
	for lines := bufio.NewScanner(c); lines.Scan(); {
		count, _ := strconv.Atoi(lines.Text()[1:])
		var words []string
		for len(words) < count && lines.Scan() && lines.Scan() {
			words = append(words, lines.Text())
		}
		var reply []any
		newest := int(added.Load())
		switch words[0] = strings.ToLower(words[0]); words[0] {
		case "role":
			reply = []any{"master", 0, []any{}}
		case "ping":
			reply = []any{"pong", ""}
		case "subscribe":
			io.WriteString(c, resp([]any{"subscribe", "c", 1}))
			go each(t, numbers, func(n int) { io.WriteString(c, resp([]any{"message", "c", strconv.Itoa(n)})) })
			continue
		case "xinfo":
			reply = []any{"length", newest, "entries-added", newest, "last-generated-id", fmt.Sprint(newest, "-0")}
			if newest > 0 {
				reply = append(reply, "first-entry", entry(1), "last-entry", entry(newest))
			}
		case "xread":
			select {
			case newest = <-numbers:
				added.Store(int64(newest))
			case <-time.After(time.Second):
			}
			reply = []any{[]any{"s", []any{entry(newest)}}}
		case "xrange":
			var first, sequence int
			fmt.Sscanf(words[2], "%d-%d", &first, &sequence)
			last := first
			if words[3] == "+" {
				last = newest
			}
			for n := max(first+sequence, 1); n <= last; n++ {
				reply = append(reply, entry(n))
			}
		default:
			io.WriteString(c, "-ERR unknown command\r\n")
			continue
		}
		io.WriteString(c, resp(reply))
	}
}

func playNATS(t *testing.T, c net.Conn, numbers <-chan int) {
	io.WriteString(c, `INFO {"headers":true,"proto":1,"max_payload":1048576}`+"\r\n")
	subscriptions := map[string]string{} // ids by subject
	send := func(subject, id, replyTo, data string) {
		fmt.Fprintf(c, "MSG %s %s %s %d\r\n%s\r\n", subject, id, replyTo, len(data), data)
	}
	var delivering sync.Once
	for lines := bufio.NewScanner(c); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch words[0] {
		case "PING":
			io.WriteString(c, "PONG\r\n")
		case "SUB":
			subscriptions[words[1]] = words[2]
		case "PUB":
			lines.Scan()
			subject, inbox := words[1], words[2]
			answer := func(data string) {
				send(inbox, subscriptions[inbox[:strings.LastIndexByte(inbox, '.')]+".*"], "", data)
			}
			switch {
			case strings.Contains(subject, "STREAM.INFO"):
				answer(`{"config":{"name":"S"},"created":"2026-01-01T00:00:00Z"}`)
			case strings.Contains(subject, "CONSUMER.CREATE"):
				var request struct{ Config json.RawMessage }
				json.Unmarshal(lines.Bytes(), &request)
				answer(fmt.Sprintf(`{"stream_name":"S","name":"c","config":%s}`, request.Config))
			case strings.Contains(subject, "MSG.NEXT"):
				id := subscriptions[inbox]
				delivering.Do(func() {
					go each(t, numbers, func(n int) {
						send("t", id, fmt.Sprintf("$JS.ACK.S.c.1.%d.%[1]d.%d.0", n, time.Now().UnixNano()), strconv.Itoa(n))
					})
				})
			default:
				answer(`{"success":true}`)
			}
		}
	}
}
