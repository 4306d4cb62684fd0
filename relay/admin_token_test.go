package relay

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestAdminStreamsEndWithTheirToken(t *testing.T) {
	for name, next := range map[string]string{"rotated": "second", "removed": ""} {
		t.Run(name, func(t *testing.T) {
			r := newTestRelay(t, Config{AdminToken: "first"})
			admin, public := httptest.NewServer(r.Admin()), httptest.NewServer(r.Handler())
			t.Cleanup(admin.Close)
			t.Cleanup(public.Close)
			reload := func(token string) {
				t.Helper()
				c := r.config
				c.AdminToken = token
				if err := r.Reload(c); err != nil {
					t.Fatal(err)
				}
			}
			viewer := dialSocket(t, public.URL+"/events/a").want("open")
			operator := dialSocket(t, admin.URL+"/events/a", "Authorization", "Bearer first").want("open")
			req, _ := http.NewRequest("GET", admin.URL+"/events?topic=a&topic=b&keys=quiet", nil)
			req.Header.Set("Authorization", "Bearer first")
			stream, err := (&http.Client{Timeout: 30 * time.Second}).Do(req)
			if err != nil || stream.StatusCode != http.StatusOK {
				t.Fatal(stream, err)
			}
			defer stream.Body.Close()

			reload("first")
			publishNumbers(t, r, "a", 1, 1)
			operator.want("1")

			reload(next)
			publishNumbers(t, r, "a", 2, 2)
			operator.want("retry 4401")
			if _, err := io.ReadAll(stream.Body); err != nil {
				t.Errorf("the SSE stream did not end: %v", err)
			}
			viewer.want("1", "2")
		})
	}
}
