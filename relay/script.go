package relay

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"net/http"
	"time"
)

// The script for pages that follow topics, and its types. It is generated from script/src.
var (
	//go:embed script/freshet.js
	scriptText []byte
	//go:embed script/freshet.d.ts
	scriptTypes []byte
)

var scripts = map[string]*scriptFile{
	"/freshet.js":   newScriptFile(scriptText, "text/javascript; charset=utf-8"),
	"/freshet.d.ts": newScriptFile(scriptTypes, "text/plain; charset=utf-8"),
}

// A scriptFile is a file that pages of all sites can load.
type scriptFile struct {
	kind          string
	tag           string // ETag; a hash of the content
	text, gzipped []byte
}

func newScriptFile(text []byte, kind string) *scriptFile {
	var b bytes.Buffer
	z, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // cannot fail: the level is valid, and b is a buffer
	z.Write(text)
	z.Close()
	sum := sha256.Sum256(text)
	return &scriptFile{kind: kind, tag: hex.EncodeToString(sum[:8]), text: text, gzipped: b.Bytes()}
}

// ServeHTTP implements http.Handler. Pages get a new version within an hour.
func (f *scriptFile) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		p := newProblem(http.StatusMethodNotAllowed, "%s is not a method of %s", clip(r.Method), r.URL.Path)
		p.allow = "GET, HEAD"
		p.write(w)
		return
	}
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", "*") // without it, browsers do not load modules of other origins
	h.Set("Cross-Origin-Resource-Policy", "cross-origin")
	h.Set("Cache-Control", "public, max-age=3600")
	h.Set("Content-Type", f.kind)
	h.Set("Vary", "Accept-Encoding")
	h.Set("X-Content-Type-Options", "nosniff")
	text, tag := f.text, f.tag
	if prefersGzip(r.Header) {
		text, tag = f.gzipped, f.tag+"-gzip"
		h.Set("Content-Encoding", "gzip")
	}
	h.Set("ETag", `"`+tag+`"`)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(text))
}
