package disktest

import (
	"io/fs"
	"os"
	"path/filepath"
)

// sectorSize is far below that of a real disk, so that short records are torn too.
const sectorSize = 32

// AfterPowerFailure returns a new folder with what Root might hold if the power failed now. Each call
// draws another outcome. Nothing may write to Root meanwhile.
func (d *Disk) AfterPowerFailure() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	target := d.t.TempDir()
	d.copySurvivors(d.inodeAt(d.Root), d.list(d.Root), d.Root, target)
	return target
}

// Reboot replaces Root by a result of AfterPowerFailure, all of which is then durable.
func (d *Disk) Reboot(outcome string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.must(os.RemoveAll(d.Root))
	d.must(os.Rename(outcome, d.Root))
	d.must(filepath.WalkDir(d.Root, func(path string, _ fs.DirEntry, err error) error {
		d.persist(path)
		return err
	}))
}

// copySurvivors copies what is left of a folder, which is at path and has the current entries.
func (d *Disk) copySurvivors(folder *inode, current map[*inode]string, path, target string) {
	for _, n := range d.inodes { // in a fixed order, unlike the maps
		name := folder.entries[n]
		if name != current[n] && d.flipCoin() {
			name = current[n]
		}
		if name == "" {
			continue
		}
		from, to := filepath.Join(path, current[n]), filepath.Join(target, name)
		if !n.info.IsDir() {
			d.must(os.WriteFile(to, d.tear(n.synced, d.read(n)), 0o600))
			continue
		}
		var entries map[*inode]string // none if it was deleted
		if current[n] != "" {
			entries = d.list(from)
		}
		d.must(os.MkdirAll(to, 0o700))
		d.copySurvivors(n, entries, from, to)
	}
}

// tear returns one of two versions of a file, or a mixture. Sectors that were never written are zero.
func (d *Disk) tear(synced, current []byte) []byte {
	size := len(current)
	switch d.random.IntN(4) {
	case 0:
		return synced
	case 1:
		return current
	case 2:
		shortest, longest := min(len(synced), size), max(len(synced), size)
		size = shortest + d.random.IntN(longest-shortest+1)
	}
	torn := resize(synced, size)
	for at := 0; at < min(size, len(current)); at += sectorSize {
		if d.random.IntN(4) > 0 {
			copy(torn[at:], current[at:min(at+sectorSize, len(current))])
		}
	}
	return torn
}
