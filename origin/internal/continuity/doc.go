// Package continuity decides where a pull resumes, and whether events were lost on the way. A [Machine]
// has no I/O and no clock: what was stored and what the origin did go in; the next request, and whether
// there is a loss, come out.
//
//	Stored --Start--> Request --Opened--> Message, Message, ... --Ended--> Request
//	                                                              Ended--> a probe --Probed--> Request
//
// A reconnect counts as lossless only while nothing says otherwise:
//
//	NoID               the request had no id, and the feed has had a connection before
//	ResumedElsewhere   the response names another id than the request
//	FellBack           the first new event has a decimal id below the cursor
//	Skipped            the ids count, some are missing after the cursor, and the response has not confirmed it
//	Refused            the origin refuses the id, and serves requests without it
//	Restart            the id was made by a relay, and the origin has not confirmed it
//
// Ids are opaque, so the two rules about their values hold only until a connection disproves them; see
// [Numbering]. Hence an origin that replays correctly causes no loss once the feed has an id, unless its
// ids first skip or fall back exactly at a reconnect.
//
// An id below the cursor is no loss if the topic's log ends before it; see [Machine.IsBeyondLog].
//
// A refusal is a 400, 404, 410, 412, 416 or 422, or an empty 200 that ends within [RefusalTime], without
// retry or Retry-After. After three in a row, or one while a template's first viewers wait, a probe requests
// the same URL without the id, and publishes nothing. The id is given up only if the probe's stream stays
// open for RefusalTime and the id is then refused again. A busy long poll ends sooner, so after a refusal
// other than 404 or 200, a complete response with a new id will do too.
//
// Each loss gets its own gap, even if no event has come since the last. Within a connection, the pull may
// defer such a repeated gap for three seconds.
//
// No verdict moves the cursor. If its gap cannot be committed, the next connection finds the loss again.
package continuity
