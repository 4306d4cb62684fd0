// Package disktest simulates power failures and failed syncs.
//
// The code under test uses real files, which stand for the page cache. A [Disk] replaces disk.Sync,
// and remembers each file and folder as of its last sync. Of what has changed since, a power failure
// keeps any part:
//
//	a file     has any length between the old and the new, and each sector is old or new
//	a folder   has or lacks each creation, deletion and renaming, regardless of their order
//
// Syncing a file does not make its name durable. A state that both began and ended since the last
// sync never comes back.
package disktest

import (
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/cluster/internal/disk"
)

// A Disk knows what is durable in one tree of folders.
type Disk struct {
	// Static after construction.
	Root string // durable, and empty at first
	t    testing.TB

	// Guarded by mu.
	mu         sync.Mutex
	random     *rand.Rand
	inodes     []*inode
	beforeSync func(path string) error
}

// An inode is a file or a folder under any name.
type inode struct {
	file *os.File // keeps a deleted file readable, and its number from being reused
	info os.FileInfo

	synced  []byte            // of a file
	entries map[*inode]string // of a folder: the names at its last sync
}

// New replaces disk.Sync until the test ends, so the test must not be parallel. Syncs outside Root
// do nothing.
func New(t testing.TB, seed uint64) *Disk {
	d := &Disk{Root: t.TempDir(), t: t, random: rand.New(rand.NewPCG(seed, 0))}
	original := disk.Sync
	disk.Sync = d.sync
	t.Cleanup(func() {
		disk.Sync = original
		for _, n := range d.inodes {
			n.file.Close()
		}
	})
	return d
}

// BeforeSync has hook called before each sync; nil removes it. If hook returns an error, the sync
// fails with it. Hook may call the Disk's methods.
func (d *Disk) BeforeSync(hook func(path string) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.beforeSync = hook
}

func (d *Disk) sync(f *os.File) (err error) {
	path := f.Name()
	if !strings.HasPrefix(path+string(filepath.Separator), d.Root+string(filepath.Separator)) {
		return nil
	}
	d.mu.Lock()
	hook := d.beforeSync
	d.mu.Unlock()
	if hook != nil {
		err = hook(path)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.dropWrites(path)
		return err
	}
	d.persist(path)
	return nil
}

// droppedAt is the modification time of a file that nobody has written since its sync failed.
var droppedAt = time.Unix(1, 0)

func (d *Disk) persist(path string) {
	switch n := d.inodeAt(path); {
	case n.info.IsDir():
		n.entries = d.list(path)
	case n.info.ModTime().Equal(droppedAt):
		n.synced = resize(n.synced, int(n.info.Size()))
	default:
		n.synced = d.read(n)
	}
}

// dropWrites does what Linux does after a failed sync: the pages count as clean, so a second sync
// succeeds without writing them. They stay readable unless they are evicted.
func (d *Disk) dropWrites(path string) {
	n := d.inodeAt(path)
	if n.info.IsDir() {
		return
	}
	if d.flipCoin() {
		evicted := resize(n.synced, int(n.info.Size()))
		d.must(os.WriteFile(path, evicted, 0o600))
	}
	d.must(os.Chtimes(path, droppedAt, droppedAt))
}

// inodeAt returns the inode that a path names now, with its info up to date.
func (d *Disk) inodeAt(path string) *inode {
	info, err := os.Stat(path)
	d.must(err)
	for _, n := range d.inodes {
		if os.SameFile(n.info, info) {
			n.info = info
			return n
		}
	}
	file, err := os.Open(path)
	d.must(err)
	n := &inode{file: file, info: info}
	d.inodes = append(d.inodes, n)
	return n
}

func (d *Disk) list(folder string) map[*inode]string {
	entries, err := os.ReadDir(folder)
	d.must(err)
	names := map[*inode]string{}
	for _, e := range entries {
		names[d.inodeAt(filepath.Join(folder, e.Name()))] = e.Name()
	}
	return names
}

func (d *Disk) read(n *inode) []byte {
	b, err := io.ReadAll(io.NewSectionReader(n.file, 0, math.MaxInt64))
	d.must(err)
	return b
}

// resize returns a copy of b that is cut, or padded with zeros.
func resize(b []byte, size int) []byte {
	resized := make([]byte, size)
	copy(resized, b)
	return resized
}

func (d *Disk) flipCoin() bool { return d.random.IntN(2) == 0 }

func (d *Disk) must(err error) {
	if err != nil {
		d.t.Helper()
		d.t.Fatal(err)
	}
}
