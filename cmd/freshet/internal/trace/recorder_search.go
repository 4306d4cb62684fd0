package trace

import (
	"cmp"
	"path"
	"slices"
)

const (
	maxMisses = 5
	// cutMargin is dropped from the end of a message that was cut, where half a secret may stand.
	cutMargin = 4 << 10
)

// A Redactor removes a feed's secrets.
type Redactor struct {
	Message func(string) string
	Error   func(string) string // it also bounds the text
}

// A recorded is a copy of an entry, with its parts.
type recorded struct {
	entry
	text, reason, err string
	items             []item
}

// A search is a Query, prepared for a Recorder.
type search struct {
	topic, key uint32
	anyKey     bool   // the query has none
	word       string // "" = messages cannot be told apart
	// name is the last segment of the topic, if other topics of the feed have the same key. A message
	// must then mention it, too.
	name string
	// isWordUnsent says that the key is the program's own word, such as "price", so that only name counts.
	isWordUnsent bool
	// spellings are those of the word, and of the topic's last segment if the feed has many topics.
	spellings []string
	redact    Redactor
}

// A miss is a message that may be about the key, and gave no item for it.
type miss struct {
	*recorded
	reason       string
	spelling     string // what it has instead of a mention
	isSuperseded bool
	kind         string
}

// Search returns what the messages say about a key.
func (r *Recorder) Search(q Query, redact Redactor) Recording {
	messages, lossySince, wholeSince := r.snapshot()
	found := Recording{Kept: new(lossySince.age()), KeptAll: new(min(lossySince.age(), wholeSince.age()))}
	s := search{topic: hash(q.Topic), key: hash(q.Key), anyKey: q.Key == "", word: cmp.Or(q.Key, q.Word), redact: redact}
	messages = slices.DeleteFunc(messages, func(m recorded) bool { return m.topic != s.topic && m.topic != hash("") })
	s.learnNames(messages, path.Base(q.Topic))
	var misses []miss
	for i := range messages {
		m := &messages[i]
		reason, isPassed := s.judge(m)
		if isPassed && found.LastItem == nil {
			found.LastItem = new(m.at.age())
		}
		var spelling string
		if reason == "" && len(m.items) == 0 {
			reason, spelling = cmp.Or(m.reason, ReasonNoOutput), findSpelling(m.text, s.spellings)
			if spelling == "" && i == 0 {
				found.Latest = new(s.excerpt(m, reason, ""))
			}
			if spelling == "" {
				continue
			}
		}
		if reason != "" {
			misses = append(misses, miss{m, reason, spelling, found.LastItem != nil, reason + kindOf(m.text)})
		}
	}
	found.Misses = s.choose(misses)
	return found
}

// learnNames decides what a message must mention, by those that have yielded the key for other topics.
func (s *search) learnNames(messages []recorded, lastSegment string) {
	if i := slices.IndexFunc(messages, s.hasKeyElsewhere); i >= 0 {
		s.name = lastSegment
		s.isWordUnsent = !s.anyKey && !messages[i].isCut && !Mentions(messages[i].text, s.word)
	}
	s.spellings = spellingsOf(s.word)
	if len(messages) > 0 && messages[0].topic != s.topic {
		s.spellings = spellingsOf(lastSegment)
		if s.name == "" {
			s.spellings = append(s.spellings, spellingsOf(s.word)...)
		}
	}
}

// choose returns the newest misses. The newest of each kind has precedence, so that frequent heartbeats do
// not hide a rare update.
func (s *search) choose(misses []miss) (chosen []Message) {
	oldest := map[string]instant{}
	var leaders, others []miss
	for _, m := range misses {
		if _, isKnown := oldest[m.kind]; isKnown {
			others = append(others, m)
		} else {
			leaders = append(leaders, m)
		}
		oldest[m.kind] = m.at
	}
	shown := append(leaders, others...)[:min(len(misses), maxMisses)]
	slices.SortStableFunc(shown, func(a, b miss) int { return cmp.Compare(b.at, a.at) })
	for _, m := range shown {
		message := s.excerpt(m.recorded, m.reason, m.spelling)
		message.IsSuperseded, message.IsSimilar = m.isSuperseded, m.spelling != ""
		message.KindSince = oldest[m.kind].age()
		chosen = append(chosen, message)
	}
	return chosen
}

// snapshot returns all messages, the newest first. The feed waits only while the pages are copied.
func (r *Recorder) snapshot() (messages []recorded, lossySince, wholeSince instant) {
	r.mu.Lock()
	pages := []page{r.lossy.older, r.lossy.newer, r.whole.older, r.whole.newer}
	for i, p := range pages {
		pages[i] = page{slices.Clone(p.entries), slices.Clone(p.items), slices.Clone(p.text)}
	}
	lossySince, wholeSince = r.lossy.since, r.whole.since
	r.mu.Unlock()
	for _, p := range pages {
		text := string(p.text)
		for _, e := range p.entries {
			messages = append(messages, recorded{
				entry:  e,
				text:   text[e.start:e.reasonAt],
				reason: text[e.reasonAt:e.errorAt],
				err:    text[e.errorAt:e.end],
				items:  p.items[e.firstItem:e.itemsEnd],
			})
		}
	}
	slices.Reverse(messages)
	slices.SortStableFunc(messages, func(a, b recorded) int { return cmp.Compare(b.at, a.at) })
	return messages, lossySince, wholeSince
}

func (s *search) hasKey(it item) bool { return s.anyKey || it.key == s.key }

func (s *search) hasKeyElsewhere(m recorded) bool {
	return slices.ContainsFunc(m.items, func(it item) bool { return s.hasKey(it) && it.topic != s.topic })
}

// judge returns why a message about the key gave no item for it, or whether it gave one. For any other
// message it returns neither.
func (s *search) judge(m *recorded) (reason string, isPassed bool) {
	if s.anyKey && s.word != "" && !Mentions(m.text, s.word) {
		return "", false
	}
	for _, it := range slices.Backward(m.items) {
		switch {
		case it.topic != s.topic || !s.hasKey(it):
		case it.outcome == passed:
			return "", true
		case it.outcome == withheld:
			return ReasonWithheld, false
		default:
			return m.reason, false
		}
	}
	if m.hasOtherItems || !s.isMentioned(m) {
		return "", false
	}
	if len(m.items) > 0 { // a drop may be another item's, so it is no reason
		return ReasonOtherKeys, false
	}
	return cmp.Or(m.reason, ReasonNoOutput), false
}

// isMentioned asks for more from a message that has yielded other items, since it is likely to be about those.
func (s *search) isMentioned(m *recorded) bool {
	has := Mentions
	if len(m.items) > 0 {
		has = hasString
	}
	switch {
	case s.word == "":
		return s.name != "" && has(m.text, s.name)
	case s.name == "":
		return has(m.text, s.word)
	case s.isWordUnsent:
		return len(m.items) == 0 && has(m.text, s.name)
	}
	return has(m.text, s.word) && has(m.text, s.name)
}

func (s *search) excerpt(m *recorded, reason, spelling string) Message {
	text := redactCredentials(s.redact.Message(m.text)) // before the excerpt, which could have half a secret
	if m.isCut {
		text = text[:max(0, len(text)-cutMargin)]
	}
	excerpt := Message{Text: Excerpt(text, cmp.Or(spelling, s.name, s.word)), Age: m.at.age(), Reason: reason}
	if m.err != "" && reason != ReasonWithheld {
		excerpt.Error = s.redact.Error(redactCredentials(m.err))
	}
	return excerpt
}
