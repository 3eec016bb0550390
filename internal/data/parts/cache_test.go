package parts

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/sys/disk"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// goroutines is the number of concurrent users in these tests.
const goroutines = 8

// together runs a function on several goroutines, each with its own random numbers, and reports their errors.
func together(t *testing.T, do func(random *rand.Rand) error) {
	t.Helper()
	const seed = 1
	t.Log("seed", seed)
	var all sync.WaitGroup
	for g := range uint64(goroutines) {
		all.Go(func() {
			if err := do(rand.New(rand.NewPCG(seed, g))); err != nil {
				t.Errorf("goroutine %d: %v", g, err)
			}
		})
	}
	all.Wait()
}

// The files of these tests have one size, and a number that determines their name, digest and records.
const (
	fileRecordBytes = 1000
	fileBytes       = digestSize + fileRecordBytes
)

func nameOf(file int) string { return fmt.Sprint(file, allSuffix) }

func recordsOf(file int) []byte { return bytes.Repeat([]byte{byte(file)}, fileRecordBytes) }

func putFile(c *cache, file int) error { return c.put(nameOf(file), record.Key(file), recordsOf(file)) }

func checkFile(c *cache, file int) error {
	got := make([]byte, fileRecordBytes)
	f, err := c.open(nameOf(file))
	if err != nil {
		return err
	}
	defer f.release()
	digest, err := f.digest, f.read(0, got)
	if err == nil && (digest != record.Key(file) || !bytes.Equal(got, recordsOf(file))) {
		return fmt.Errorf("file %d has the digest %d and the records %x", file, digest, got)
	}
	return err
}

func cacheFor(t *testing.T, dir string, files int64) *cache {
	t.Helper()
	c, err := openCache(dir, files*fileBytes, space{freeIn: disk.Free})
	must(t, err)
	t.Cleanup(func() { must(t, c.close()) })
	return c
}

func bytesOnDisk(t *testing.T, c *cache) (size int64) {
	t.Helper()
	found, err := os.ReadDir(c.dir)
	must(t, err)
	for _, f := range found {
		info, err := f.Info()
		must(t, err)
		size += info.Size()
	}
	return size
}

func TestConcurrentPutsStayWithinTheLimit(t *testing.T) {
	t.Parallel()
	c := cacheFor(t, t.TempDir(), goroutines)
	for round := range 20 {
		var all sync.WaitGroup
		for g := range goroutines {
			all.Go(func() {
				if err := putFile(c, round*goroutines+g); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if size := bytesOnDisk(t, c); size > c.limit || size != c.size {
			t.Fatalf("round %d: the cache has %d bytes, counts %d, and has a limit of %d", round, size, c.size, c.limit)
		}
	}
}

func TestAPinnedFileOutlastsConcurrentPuts(t *testing.T) {
	t.Parallel()
	c := cacheFor(t, t.TempDir(), 2)
	usePinned := func(file int) error {
		defer c.pin(nameOf(file))()
		if !c.has(nameOf(file)) {
			if err := putFile(c, file); err != nil {
				return err
			}
		}
		return checkFile(c, file)
	}
	together(t, func(random *rand.Rand) (err error) {
		for i := 0; i < 100 && err == nil; i++ {
			err = usePinned(random.IntN(2 * goroutines))
		}
		return err
	})
}

// Each cache stands for a process, which evicts the files of the others.
func TestAFileInASharedDirectoryIsWholeOrAbsent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	caches := []*cache{cacheFor(t, dir, 3), cacheFor(t, dir, 3)}
	together(t, func(random *rand.Rand) (err error) {
		for i := 0; i < 50 && err == nil; i++ {
			c, file := caches[random.IntN(len(caches))], random.IntN(goroutines)
			if err = checkFile(c, file); errors.Is(err, fs.ErrNotExist) {
				err = putFile(c, file)
			}
		}
		return err
	})
}
