package agree

// Message is what relays send one another. About returns its topic. On one connection messages arrive in the order in which they were
// sent. When a new connection begins, LinkUp is called, and messages of the old one may be lost.
type Message interface{ About() string }

// Topic is embedded in every message that is about one.
type Topic string

func (t Topic) About() string { return string(t) }

// Copy is how the sender's log goes on after the point up to which it equals the receiver's.
type Copy struct {
	Common  uint64 // the last sequence that both have
	Base    uint64 // if above Common: the sender no longer has what lay between
	Lineage Lineage
	Records []Record // of publications whose entries the sender no longer has
	Marks   []FeedMark
	Notes   []Note // about everything up to Common
	Entries []Entry
	Ended   Ending
	Anew    bool         // the receiver lacks entries before Base, or has others after Common: State replaces its state
	State   []Entry      // the newest event of each key
	Detail  *StateDetail // with Anew; nil: the sender speaks protocol 1

	born int64 // birth.time, if the receiver gets neither the first event nor has it
}

// Following.
type (
	// Follow asks for a topic's entries from the end of the sender's log on.
	Follow struct {
		Topic
		Lineage Lineage
		Head    uint64
		Direct  bool // only the owner may serve the sender, not another follower
		Serial  uint64

		StateFirst bool // the sender can fetch the older events later; see follow_older.go
		Skip       bool // it wants the state in place of the events that it lacks; see follow_skip.go

		birth     birth
		unusedFor uint64 // milliseconds; 0: it is in use, or the sender does not say. See forget_use.go
	}
	// Begin answers Follow. Entries come next.
	Begin struct {
		Topic
		Copy   Copy
		Owner  string // owner, as far as the parent knows
		Epoch  uint64
		Goal   uint64 // the parent's newest visible entry
		Tail   uint64 // the parent's newest entry, visible or not
		Serial uint64 // of the Follow that it answers

		InParts  bool // the Copy lacks its state: see NextState
		HasOlder bool // the parent has events before the Copy, or waits for them

		SkippedUpTo uint64 // the parent's log begins after this event because of a skip; 0: it does not
		SkippedAt   int64  // when that was, in Unix milliseconds; 0: it is not known
	}
	// Entries are the next ones. The parent shows everything up to Visible.
	Entries struct {
		Topic
		Entries []Entry
		Notes   []Note
		Visible uint64
		Ended   Ending
	}
	// Unfollow is sent by a follower that no longer wants the topic, or wants another parent. The answer is Released if the sender has
	// all of the topic, so that its follower may drop it, else Reset. A parent also sends Reset when it no longer serves, or its log was
	// replaced.
	Unfollow struct{ Topic }
	Released struct{ Topic }
	Reset    struct {
		Topic
		Skip bool // the receiver could not keep up
	}
	// Redirect answers a request that only the owner can serve. Without a request, it announces a new owner.
	Redirect struct {
		Topic
		Owner   string // empty: not known here
		Epoch   uint64 // of the owner; zero: that relay should own the topic, but perhaps does not
		Request Request
	}
)

// Request is the message that a Redirect answers; zero: none.
type Request struct {
	Kind   RequestKind
	Serial uint64
}

type RequestKind uint8

const (
	Announcement RequestKind = iota
	FollowRequest
	PublishRequest
	OfferRequest
)

// Publishing.
type (
	// Publish sends a batch to the owner.
	Publish struct {
		Topic
		Batch        uint64
		After        uint64    // the batch that must have been taken before this one; zero: none
		Publications [][]Entry // without position
		More         bool      // the last publication goes on in the next batch
		// The newest event that is shown at the sender, and the newest that was committed from there. A publisher may have seen them, so
		// the owner's log must have them first. Zero: there is none, or the sender has waited long enough.
		Shown, Last Position
	}
	// Published answers Publish once the whole batch is committed.
	Published struct {
		Topic
		Batch   uint64
		Results []Result
	}
)

// Committing: owner and standby.
type (
	// Enlist asks a relay to be the standby in Epoch. That is based on the epoch Base, the last to which another relay agreed.
	Enlist struct {
		Topic
		Epoch, Base uint64
		Backed      bool   // the owner had a standby that answered, and replaces it by its own choice
		Missed      string // the previous owner, if the sender took over from it and nobody has agreed yet
		Lineage     Lineage
		Head        uint64
		birth       birth
	}
	Enlisted struct {
		Topic
		Epoch   uint64
		Lineage Lineage
		Head    uint64
		birth   birth
	}
	// Append brings the standby the log's next entries. The first one in an epoch has a whole Copy, later ones only Notes, Entries and
	// Ended.
	Append struct {
		Topic
		Epoch   uint64
		Mark    uint64 // its number, for Ack; zero: no answer is needed
		First   bool
		Copy    Copy
		Visible uint64 // committed up to here

		drops []Record // see versions_drops.go
	}
	Ack struct {
		Topic
		Epoch, Mark uint64
	}
	// Refuse answers Enlist, Append, Seal and Inquire. Owner has the better claim: it owns the topic, or has a promise. If it is empty,
	// the sender just is not the standby.
	Refuse struct {
		Topic
		Epoch      uint64 // refused
		Owner      string
		OwnerEpoch uint64
	}
	// Dismiss tells a relay that it is no longer the standby.
	Dismiss struct {
		Topic
		Epoch   uint64
		Owner   string
		Visible uint64 // committed up to here: nobody has seen what comes after it
	}
)

// Taking over.
type (
	// Inquire asks a relay what it has of a topic, and for a promise to refuse lower epochs.
	Inquire struct {
		Topic
		Epoch  uint64
		Missed string // the owner that the candidate cannot reach; empty: it knows of none
	}
	// Have answers Inquire. If Owner is set, the sender promises nothing: it can reach that relay, which owns the topic or is the one in
	// Missed.
	Have struct {
		Topic
		Epoch      uint64 // of the inquiry
		Lineage    Lineage
		Head       uint64
		Owner      string
		OwnerEpoch uint64

		ShortUpTo uint64 // an edge began its log after this sequence, though there were older events; 0: it did not
		birth     birth
	}
	// Waive says that the sender will not become the owner, so the promise that it got does not count any more.
	Waive struct {
		Topic
		Epoch uint64
	}
	// Pull asks for the best log.
	Pull struct {
		Topic
		Epoch   uint64
		Lineage Lineage
		Head    uint64
	}
	Pulled struct {
		Topic
		Epoch uint64
		Copy  Copy
	}
)

// Moving and healing.
type (
	// Seal gives the topic to the standby. The sender appends nothing more in Epoch.
	Seal struct {
		Topic
		Epoch uint64

		unusedFor uint64 // as in Follow
	}
	// Owned answers Seal: the sender now owns the topic, in Epoch.
	Owned struct {
		Topic
		Epoch, Seal uint64
	}
	// Offer gives the owner events of a lost branch.
	Offer struct {
		Topic
		Serial  uint64
		Lost    []Branch
		Entries []Entry
		Places  []Adoption // what the sender knows of other events, which the owner may not; in the first Offer only

		Partial   bool // the branch has changed keys whose values or tombstones it no longer has
		ReusedIDs bool // see ids.go
	}
	// Adopted answers Offer once all its events are committed. Places says where each one stands now.
	Adopted struct {
		Topic
		Serial uint64
		Places []Adoption
	}
	// Forgotten tells the standby that the owner has dropped the topic, because nobody has used it for long.
	Forgotten struct {
		Topic
		Epoch uint64
	}
	// Where asks the owner where a subscriber goes on that comes with an id.
	Where struct {
		Topic
		Ticket uint64
		ID     string
	}
	// There answers Where.
	There struct {
		Topic
		Ticket uint64
		Route  Route
		At     Position // of Route.After in the sender's log; if the receiver's log lacks it, the route is about another log
	}
)

// Outcome of a publication.
type Outcome uint8

const (
	Committed  Outcome = iota
	Duplicate          // it was committed before, under the same key
	Conflict           // something else was committed under the same key
	IDTaken            // another event has the same id
	Ended              // the topic has ended
	Stale              // it comes from a feed that another relay pulls now
	Full               // too many publishes wait for the topic's owner
	Timeout            // no owner has answered in time; it may still be committed
	TopicsFull         // the owner holds as many topics as Config.Topics allows
	KeysFull           // the owner remembers as many keys as Config.Keys allows
)

// Result of a publication.
type Result struct {
	Outcome
	Position        // of the last event
	ID       string // its id, if the origin set it
	Count    uint64 // the highest number that is committed under the key
	Fresh    uint64 // events that were not committed before

	// Outdated says that the last event was dropped for Rule.Version. Position is then the log's head.
	// In an Answer, a dropped event counts as committed.
	Outdated bool
	dropped  uint64 // in Published: the events that were dropped for the first time, which Fresh lacks
}
