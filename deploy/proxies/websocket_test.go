package proxies

import (
	"context"
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"freshet/deploy/internal/stage"
)

// upgraded publishes and receives over a WebSocket, as a page of the proxy's own origin.
func upgraded(t *testing.T, url string) {
	t.Helper()
	config, err := websocket.NewConfig("ws"+strings.TrimPrefix(url, "http")+"/events/chat", url)
	if err != nil {
		t.Fatal(err)
	}
	config.Protocol = []string{"freshet", "bearer.secret"}
	config.TlsConfig = &tls.Config{InsecureSkipVerify: true} // the proxy's certificate is self-signed
	ctx, cancel := context.WithTimeout(t.Context(), stage.Patience)
	defer cancel()
	conn, err := config.DialContext(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(stage.Patience))
	err = websocket.Message.Send(conn, `{"publish":{"topic":"chat","data":"hello"}}`)
	var message string
	for err == nil && !strings.Contains(message, `"data":"hello"`) {
		err = websocket.Message.Receive(conn, &message)
	}
	if err != nil {
		t.Errorf("WebSocket: %v after the message %q", err, message)
	}
}
