package websocket

import (
	"net/http"
	"strings"
	"testing"
)

// "@" stands for the extension's name, and a line break begins another header.
var offers = map[string]string{
	"@":                          "@", // Safari, whose window must be kept
	"@; client_max_window_bits":  "@",
	"@;client_max_window_bits=8": "@",
	"@; client_max_window_bits; client_no_context_takeover": "@; client_no_context_takeover",
	"@; client_no_context_takeover":                         "@; client_no_context_takeover",
	"@; server_no_context_takeover":                         "@; server_no_context_takeover",
	"@; server_max_window_bits=15":                          "@; server_max_window_bits=15",
	`@; server_max_window_bits = "\9"`:                      "@; server_max_window_bits=9",
	"@; server_max_window_bits=8, @":                        "@; server_max_window_bits=8",
	"x-webkit-deflate-frame, ,@":                            "@",
	"@; client_max_window_bits; x\n@":                       "@",

	"":                                "",
	"@-2":                             "",
	"@;":                              "",
	"@; server_max_window_bits":       "",
	"@; server_max_window_bits=7":     "",
	"@; server_max_window_bits=09":    "",
	`@; server_max_window_bits="`:     "",
	"@; client_max_window_bits=16":    "",
	"@; client_max_window_bits=":      "",
	"@; server_no_context_takeover=1": "",
	"@; client_no_context_takeover=1": "",

	"@; client_max_window_bits; client_max_window_bits": "",
}

func respondTo(offer string) string {
	lines := strings.Split(strings.ReplaceAll(offer, "@", extension), "\n")
	if o := ParseOffer(http.Header{"Sec-Websocket-Extensions": lines}); o != nil {
		return strings.ReplaceAll(o.response(), extension, "@")
	}
	return ""
}

func TestOffers(t *testing.T) {
	for offer, want := range offers {
		if got := respondTo(offer); got != want {
			t.Errorf("%q got %q, want %q", offer, got, want)
		}
	}
}

// A response is itself a valid offer, of the same terms.
func FuzzOffer(f *testing.F) {
	for offer := range offers {
		f.Add(offer)
	}
	f.Fuzz(func(t *testing.T, offer string) {
		response := respondTo(offer)
		if again := respondTo(response); again != response {
			t.Errorf("%q got %q, and that got %q", offer, response, again)
		}
	})
}
