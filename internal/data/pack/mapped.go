package pack

import (
	"errors"
	"os"
	"runtime/debug"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/internal/sys/paging"
)

// maxMappedRecord is the length up to which reading a record costs less than a system call for it.
const maxMappedRecord = 2 << 10

// mapping holds the shards of a pack in the address space. The zero value holds none.
type mapping struct {
	shards atomic.Pointer[[][]byte] // nil if they are not mapped
	unmap  []func() error
}

// mapSmallRecords maps the shards if their records are short, and likely to stay in memory. Records that are not mapped
// are read from the files, so a failure only costs time.
func (s *shards) mapSmallRecords() {
	const anySize = 1 << 40
	x := s.index
	size := x.span(0, x.Records)
	limited := memlimit.Check(0, anySize) != nil // then the model needs the address space
	if !paging.Maps || limited || size/int64(x.Records) > maxMappedRecord || size > memlimit.Bytes()/2 {
		return
	}
	var all [][]byte
	for n := range s.files {
		b, unmap, err := paging.Map(s.files[n].Load().File, int(x.shardBytes(n)))
		if err != nil {
			return
		}
		all, s.mapped.unmap = append(all, b), append(s.mapped.unmap, unmap)
	}
	s.mapped.shards.Store(&all)
}

// record returns the memory of record i, or nil if it is not mapped.
func (m *mapping) record(x *Index, i int) []byte {
	shards := m.shards.Load()
	if shards == nil {
		return nil
	}
	n, off := x.place(i)
	return (*shards)[n][off:][:x.span(i, 1)]
}

// read copies record i. It reports false if the record is not mapped or its file may have been truncated.
//
// A truncated file reads as zeros from the cut to the end of that page, and only later pages fault. So read also
// touches the last page of the shard, and leaves the records in that page to the caller.
func (m *mapping) read(x *Index, i int, rec []byte) (ok bool) {
	shards := m.shards.Load()
	if shards == nil {
		return false
	}
	n, off := x.place(i)
	shard := (*shards)[n]
	lastPage := (len(shard) - 1) &^ (os.Getpagesize() - 1)
	if int(off)+len(rec) > lastPage {
		return false
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { ok = recover() == nil }()
	copy(rec, shard[off:])
	touch(&shard[lastPage])
	return true
}

// touch loads a byte. The compiler would remove the unused load from an inlined call.
//
//go:noinline
func touch(b *byte) byte { return *b }

// prefetch starts loading record i into the processor's cache, and reports whether it is mapped.
func (m *mapping) prefetch(x *Index, i int) bool {
	b := m.record(x, i)
	kernel.PrefetchNow(b)
	return b != nil
}

func (m *mapping) close() (err error) {
	m.shards.Store(nil)
	for _, unmap := range m.unmap {
		err = errors.Join(err, unmap())
	}
	m.unmap = nil
	return err
}
