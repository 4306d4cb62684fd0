// Package history stores records of topics on disk, so that a relay has its topics again after a restart. It does not read what is in the
// records.
//
//	folder   0000000c-5be1...   oldest: deleted when all its topics were written whole again
//	         0000000d-07aa...
//	         0000000e-91f3...   newest: records of all topics are appended to it
//
// There are only a few files, however many topics there are. Each record is about one topic. It has either all of the topic, or what is new
// since the record before. So nobody needs what came before a whole record, and a file can be deleted when no topic has its newest whole
// record there. [Journal.OldTopics] returns the topics that still need the oldest file. Write as many bytes of them again as of new
// records: then the files stay within a small multiple of the topics' size. Encoding the largest topic can delay a commit that waits,
// since a topic is rewritten in one piece.
//
// A full disk prevents that rewriting, and the sync that deletes files. [Journal.DeleteOldest] then deletes those that no topic needs.
// The others stay until somebody makes room.
//
// Damage costs only the records that it hits (frame.go), and [Journal.Load] reports whose they were. Unless another relay has a copy,
// package agree then puts gaps into the logs:
//
//	a topic's newest records   one gap after its last intact event
//	a record in the middle     a gap for each lost event; above 64 in a row one gap, and only the state stays of what came before
//	what no index covers       a gap in every topic that has no later record
//	an index                   no event is lost, but its topics get a gap, since they may have lost a partial mark
//
// The data files are format 1, which every release reads. All else is in side files that release
// 0.1.0 ignores, so they may be absent or, after a rollback, out of date:
//
//	index-0000000c-5be1...   the topic and the extension of each record (index.go)
//	manifest                 the format, and which files of what size must exist (manifest.go)
//	presence                 when the relay last took part in its cluster; package cluster writes it
//	reserve                  renamed while records cannot be written (marker.go)
//
// [Journal.Put] hands records to the operating system, normally in one system call, so they survive
// the process. A [Sync] makes them survive a power failure, and deletes old files.
//
// A Journal is used by one goroutine at a time, while another may run its Sync. It locks its
// folder against other processes.
package history
