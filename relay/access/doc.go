// Package access decides who may read a topic, and who may publish to it.
//
//	Request ─▶ Decide ─┬▶ public topics
//	                   ├▶ tokens ◀── keys: a secret, a PEM file, a JWKS URL
//	                   └▶ the application, asked by HTTP
//	                   ▼
//	                Verdict ─▶ Grant ─▶ a stream looks at it now and then
//
// The first one that applies decides. A map has known tokens and valid answers. A request that
// waits for a key or for the application has no goroutine: its callback is called with the answer. Clients take turns at asking the
// application (asker_line.go), and equal questions are asked once. The questions of one subscription go
// together, and cost its address a turn each.
//
// A [Grant] is a token, or an answer of the application, that allows streams. They share it, and events cost nothing. A Grant
// says when it ends; then the owner of the streams ends them.
//
// A token file is UTF-8 or UTF-16. A line of several words fails the start; a running relay logs and skips it. An empty
// file is valid, and logs a warning. Unusable keys of a JWKS are logged and skipped. In a token's grants, an empty or
// null key is ignored.
//
// The limits in [Host] bound the memory that clients can use. Only tokens that a known key has signed, and answers of the
// application, are remembered.
//
// The package knows HTTP headers, but no handlers and no logs of topics. [Authorizer.Run] reads files and fetches keys. Questions to the
// application have their own goroutines, at most [Host.Questions], which end when no question is left.
package access
