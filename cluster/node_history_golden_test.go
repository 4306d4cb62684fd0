package cluster

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"freshet/cluster/agree"
	"freshet/cluster/history"
)

// Each record that release b169046 wrote is encoded to the same bytes today, even if its page has
// optional fields.
func TestGoldenRecords(t *testing.T) {
	report, err := history.Verify("testdata/b169046/history", func(old history.ExtendedRecord) error {
		page, err := parsePage(old)
		if err != nil {
			return err
		}
		page.Loss.Unbounded = true
		now := record(&agree.Recording{Page: page})
		if now.Topic != old.Topic || now.Kind != old.Kind || !bytes.Equal(now.Text, old.Text) {
			t.Errorf("got  %x\nwant %x", now.Record, old.Record)
		}
		if again, err := parsePage(now); err != nil || again.Loss != page.Loss {
			t.Errorf("%s: the optional field reads as %+v, %v", old.Topic, again.Loss, err)
		}
		return nil
	})
	if err != nil || report.Topics != 7 || len(report.Losses)+len(report.DamagedFiles) > 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

// The same for release 0.2.0, whose index files have optional fields.
func TestGoldenRecordsWithSideFiles(t *testing.T) {
	checkSideFiles(t, "testdata/48b57de/history", 9)
}

// The same for release 0.3.0, with views, a snapshot and an expired key.
func TestGoldenRecordsWithViews(t *testing.T) {
	checkSideFiles(t, "testdata/716fa84/history", 14)
}

// The same for release 0.4.0, with the time of a topic's last event, and optional fields in the cursors of views.
func TestGoldenRecordsWithTheLastEvent(t *testing.T) {
	pages := checkSideFiles(t, "testdata/f1004a0/history", 14)
	hasLastEvent := func(page agree.Page) bool { return page.Copy.Detail != nil && page.Copy.Detail.LastEvent != 0 }
	if !slices.ContainsFunc(pages, hasLastEvent) {
		t.Error("no record has the time of a last event")
	}
}

// The same for release 0.5.0, which writes a hint before each record that has optional fields.
func TestGoldenRecordsWithHints(t *testing.T) {
	checkSideFiles(t, "testdata/7bcaf6c8/history", 15)
}

// The same for release 0.6.0, with the side file presence, and with the cursors and counts of feeds.
func TestGoldenRecordsWithPresence(t *testing.T) {
	const folder = "testdata/874ad2ce/history"
	checkSideFiles(t, folder, 9)
	if presence, _ := readPresence(folder); presence == nil {
		t.Error("the file presence is not recognized")
	}
}

// The same for release 0.7.0, whose presence says that a single relay wrote it.
func TestGoldenRecordsOfASingleRelay(t *testing.T) {
	const folder = "testdata/aae7bb8e/history"
	checkSideFiles(t, folder, 7)
	if presence, _ := readPresence(folder); presence == nil || isMembersPresence(presence) {
		t.Errorf("the file presence reads as %x, want a single relay's", presence)
	}
}

// The same for release 0.9.0, whose whole logs have more than 128 epochs, and the time at which they began.
func TestGoldenRecordsWithLongLineages(t *testing.T) {
	pages := checkSideFiles(t, "testdata/ddd25ebf/history", 5)
	isLongAndDated := func(page agree.Page) bool {
		hasBirth := !reflect.ValueOf(page.Copy).FieldByName("born").IsZero()
		return len(page.Copy.Lineage) > 128 && hasBirth
	}
	if !slices.ContainsFunc(pages, isLongAndDated) {
		t.Error("no record has more than 128 epochs and the time at which its log began")
	}
}

// A relay of 0.3.0 wrote this history during a partition and the merge of its five topics.
func TestGoldenRecordsAfterAMerge(t *testing.T) {
	merged := map[agree.Topic]bool{}
	for _, page := range checkSideFiles(t, "testdata/ec5896e/history", 5) {
		for _, note := range page.Copy.Notes {
			if note.Merged.Seq != 0 {
				merged[page.Topic] = true
			}
		}
	}
	if len(merged) != 5 {
		t.Errorf("the topics that note a merged branch are %v", merged)
	}
}

func checkSideFiles(t *testing.T, folder string, topics int) (pages []agree.Page) {
	extended := 0
	report, err := history.Verify(folder, func(old history.ExtendedRecord) error {
		page, err := parsePage(old)
		if err != nil {
			return err
		}
		if now := record(&agree.Recording{Page: page}); now.Topic != old.Topic || now.Kind != old.Kind ||
			!bytes.Equal(now.Text, old.Text) || !bytes.Equal(now.Extension, old.Extension) {
			t.Errorf("got  %x\nwant %x", now, old)
		}
		if pages = append(pages, page); len(old.Extension) > 0 {
			extended++
		}
		return nil
	})
	if err != nil || extended == 0 || report.Topics != topics || len(report.Losses)+len(report.DamagedFiles) > 0 {
		t.Errorf("%d extended records, %+v, %v", extended, report, err)
	}
	return pages
}

func record(x *agree.Recording) history.ExtendedRecord {
	var b historyBatch
	b.add(x)
	return b.records[0].ExtendedRecord
}
