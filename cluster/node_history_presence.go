package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"
)

// presenceFile in the history's folder holds agree.Relay.Presence, padded to presenceSize and followed
// by a checksum. It is overwritten in place, so it needs no free space. It is not synced: after a power
// failure an earlier version makes the absence seem a little longer.
const (
	presenceFile = "presence"
	presenceSize = 60
	aloneByte    = presenceSize - 1 // the index of the last byte of the padding, which is 1 if a single relay wrote it
)

// readPresence returns the stored presence, or nil, and when a file of the folder was last modified.
func readPresence(folder string) (stored []byte, lastWrite time.Time) {
	entries, _ := os.ReadDir(folder) // opening the journal reports an error
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && info.Mode().IsRegular() && info.ModTime().After(lastWrite) {
			lastWrite = info.ModTime()
		}
	}
	b, _ := os.ReadFile(filepath.Join(folder, presenceFile))
	if len(b) < presenceSize || !bytes.Equal(b, sealPresence(b[:presenceSize])) {
		return nil, lastWrite
	}
	return b[:presenceSize], lastWrite
}

// isMembersPresence reports whether a member of a cluster wrote a stored presence.
func isMembersPresence(stored []byte) bool { return stored != nil && stored[aloneByte] == 0 }

func sealPresence(presence []byte) []byte {
	b := make([]byte, presenceSize)
	copy(b, presence)
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// writePresence stores the presence if it has changed. A failure loses no event, and the next call
// tries again. A single relay stores it too, since it may be restarted as a member of a cluster. But
// it leaves a member's presence as it is: that cluster goes on, and the time alone is part of the absence.
func (w *historyWriter) writePresence() {
	n := w.node
	if w.journal == nil || n.Alone && w.wasMember {
		return
	}
	n.relayMu.Lock()
	presence := make([]byte, presenceSize)
	copy(presence, n.relay.Presence(n.clock()))
	n.relayMu.Unlock()
	if n.Alone {
		presence[aloneByte] = 1
	}
	if bytes.Equal(presence, w.presence) {
		return
	}
	err := w.waits.onDisk(func() error {
		out, err := os.OpenFile(filepath.Join(n.History.Folder, presenceFile), os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		_, err = out.Write(sealPresence(presence))
		return errors.Join(err, out.Close())
	})
	if err == nil {
		w.presence = presence
	}
}
