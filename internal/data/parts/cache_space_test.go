package parts

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A smallDisk has room for some files of these tests, and holds the caches of several tables.
type smallDisk struct {
	t     *testing.T
	root  string
	files int64 // that fit
	taken int64 // by other processes, in files
}

func newSmallDisk(t *testing.T, files int64) *smallDisk {
	return &smallDisk{t: t, root: decoded.Dir(t.TempDir()), files: files}
}

func (d *smallDisk) free(string) (bytes int64, known bool) {
	bytes = (d.files - d.taken) * fileBytes
	must(d.t, filepath.Walk(d.root, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			bytes -= info.Size()
		}
		return err
	}))
	return max(bytes, 0), true
}

// A process has the cache of a table open.
type process struct {
	*cache
	t   *testing.T
	end func()
}

func (d *smallDisk) start(table string) process {
	dir := filepath.Join(d.root, table+"-"+strings.Repeat("0", 24))
	must(d.t, os.MkdirAll(dir, 0o700))
	must(d.t, os.WriteFile(filepath.Join(dir, decoded.SourcesName), nil, 0o600))
	inUse, err := decoded.MarkInUse(dir)
	must(d.t, err)
	c, err := openCache(dir, 0, space{root: d.root, freeIn: d.free})
	must(d.t, err)
	end := func() {
		must(d.t, c.close())
		must(d.t, inUse.Close())
	}
	d.t.Cleanup(end)
	return process{c, d.t, end}
}

// load puts the files [lo, hi).
func (p process) load(lo, hi int) {
	for file := lo; file < hi; file++ {
		must(p.t, putFile(p.cache, file))
	}
}

// wantFiles checks how many of the files [lo, hi) are on the disk.
func (p process) wantFiles(what string, lo, hi, want int) {
	p.t.Helper()
	got := 0
	for file := lo; file < hi; file++ {
		if files.Exists(filepath.Join(p.dir, nameOf(file))) {
			got++
		}
	}
	if got != want {
		p.t.Errorf("%s: %d of the files %d to %d are there, want %d", what, got, lo, hi-1, want)
	}
}

func TestTheCacheIsTheFirstToGiveWay(t *testing.T) {
	t.Parallel()
	for name, play := range map[string]func(*testing.T, *smallDisk){
		"yesterday's table": func(t *testing.T, d *smallDisk) {
			old := d.start("old")
			old.load(0, 16)
			old.end()
			today := d.start("today")
			if got := today.capacity(); got != 16*fileBytes {
				t.Errorf("the cache has room for %d bytes, want those of 16 files", got)
			}
			today.load(0, 16)
			today.wantFiles("today", 0, 16, 16)
			old.wantFiles("yesterday", 0, 16, 0)
		},
		"a running node keeps its table": func(_ *testing.T, d *smallDisk) {
			first, second := d.start("first"), d.start("second")
			first.load(0, 10)
			second.load(0, 30)
			first.wantFiles("the other table", 0, 10, 10)
			second.wantFiles("the latest", 26, 30, 4)
		},
		"a running node keeps its shards of the same table": func(_ *testing.T, d *smallDisk) {
			first, second := d.start("table"), d.start("table")
			first.load(0, 10)
			second.load(10, 40)
			first.wantFiles("the other's shards", 0, 10, 10)
			first.end()
			second.load(40, 60)
			first.wantFiles("the shards of a node that has ended", 0, 10, 0)
		},
		"another program": func(t *testing.T, d *smallDisk) {
			p := d.start("table")
			p.load(0, 10)
			must(t, checkFile(p.cache, 0))
			d.taken = 10
			p.load(10, 11)
			p.wantFiles("the file that was read", 0, 1, 1)
			p.wantFiles("the oldest", 1, 4, 0)
			if free, _ := d.free(""); free < 2*fileBytes {
				t.Errorf("only %d bytes are free", free)
			}
		},
		"a disk that was full for a moment": func(t *testing.T, d *smallDisk) {
			p := d.start("table")
			p.load(0, 10)
			for _, c := range []struct{ taken, room int64 }{{10, 10}, {0, 16}} {
				d.taken = c.taken
				p.refresh()
				if got := p.capacity(); got != c.room*fileBytes {
					t.Errorf("with %d files of others, it has room for %d bytes, want %d files", c.taken, got, c.room)
				}
			}
		},
		"a checkpoint": func(t *testing.T, d *smallDisk) {
			p := d.start("table")
			p.load(0, 16)
			for _, c := range []struct {
				files int64
				freed bool
			}{{30, false}, {12, true}} {
				if freed, err := p.giveWay(d.root, c.files*fileBytes); freed != c.freed || err != nil {
					t.Fatalf("for %d files, it has freed space: %v, %v", c.files, freed, err)
				}
			}
			p.load(16, 40)
			p.wantFiles("beside the checkpoint", 0, 40, 8)
		},
		"the only copy stays": func(t *testing.T, d *smallDisk) {
			p := d.start("table")
			p.keepAll(true)
			p.load(0, 16)
			if freed, err := p.giveWay(d.root, 12*fileBytes); freed || err != nil {
				t.Errorf("it has freed space: %v, %v", freed, err)
			}
			p.wantFiles("the copy", 0, 16, 16)
		},
	} {
		t.Run(name, func(t *testing.T) { play(t, newSmallDisk(t, 20)) })
	}
}

func TestACacheKeepsItsFilesOpenUntilTheyAreReplaced(t *testing.T) {
	t.Parallel()
	c := cacheFor(t, t.TempDir(), 2)
	open := func() *rowFile {
		f, err := c.open(nameOf(1))
		must(t, err)
		f.release()
		return f
	}
	must(t, putFile(c, 1))
	first := open()
	if isKept := open() == first; isKept != files.RemovesOpenFiles {
		t.Errorf("the file is kept open: %v", isKept)
	}
	must(t, c.put(nameOf(1), 2, recordsOf(2)))
	if f := open(); f.digest != 2 {
		t.Errorf("the new file has the digest %d", f.digest)
	}
}
