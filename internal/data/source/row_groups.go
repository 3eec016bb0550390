package source

import (
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/buffer"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// This file reads the footer and the row groups of a Parquet file by ranges of bytes.

// A RangeReader fills dst with the bytes of a file from off on.
type RangeReader func(dst []byte, off int64) error

// ErrNoFooter is wrapped by the error for a file that is cut off, or is not Parquet.
var ErrNoFooter = errors.New("it does not end with the footer of a Parquet file")

// ReadFooter returns the footer of a file of some size, and up to margin bytes before it.
func ReadFooter(read RangeReader, size, margin int64) (before, footer []byte, _ error) {
	const trailerSize = 8 // the length of the footer, and the signature
	if size <= trailerSize {
		return nil, nil, ErrNoFooter
	}
	trailer := make([]byte, trailerSize)
	if err := read(trailer, size-trailerSize); err != nil {
		return nil, nil, err
	}
	length := trailerSize + int64(binary.LittleEndian.Uint32(trailer))
	if string(trailer[4:]) != parquetSignature || length > size {
		return nil, nil, ErrNoFooter
	}
	if err := buffer.Check(length); err != nil {
		return nil, nil, err
	}
	margin = min(margin, size-length)
	tail := make([]byte, margin+length)
	return tail[:margin], tail[margin:], read(tail, size-int64(len(tail)))
}

const parquetSignature = "PAR1"

// Project says where a part has each column of its table: in the file, in a partition, or nowhere.
func Project(f *reader.Footer, columns []string, partitions map[string]string) []reader.GroupColumn {
	keys := slices.Sorted(maps.Keys(partitions))
	projected, inKeys := make([]reader.GroupColumn, len(columns)), Places(columns, keys)
	for i, at := range Places(columns, f.Columns()) {
		projected[i] = reader.GroupColumn{Name: columns[i], Index: at}
		if inKeys[i] >= 0 {
			projected[i].Constant = partitions[keys[inKeys[i]]]
		}
	}
	return projected
}

// Download sets the content of some columns of a row group. It uses the memory at *memory if that is large enough, and
// else replaces it.
func Download(read RangeReader, f *reader.Footer, group int, columns []reader.GroupColumn, memory *[]byte) error {
	requests, size := planRequests(f, group, columns)
	if int64(cap(*memory)) < size {
		if err := buffer.Check(size); err != nil {
			return err
		}
		*memory = make([]byte, size+size/8) // the next row group is a little larger, half of the time
	}
	free := (*memory)[:size]
	for _, r := range requests {
		if err := read(free[:r.n], r.off); err != nil {
			return err
		}
		for _, c := range r.columns {
			off, n := f.Extent(group, c.Index)
			c.Content = free[off-r.off:][:n]
		}
		free = free[r.n:]
	}
	return nil
}

// A request is for n bytes of a part, from off on, which hold some columns.
type request struct {
	off, n  int64
	columns []*reader.GroupColumn
}

// planRequests returns the requests for the columns of a row group, and their total size.
func planRequests(f *reader.Footer, number int, columns []reader.GroupColumn) (requests []request, size int64) {
	const gap = 256 << 10 // so many bytes take about as long as another request
	var all []request
	for i := range columns {
		if c := &columns[i]; c.Index >= 0 {
			off, n := f.Extent(number, c.Index)
			all = append(all, request{off, n, []*reader.GroupColumn{c}})
		}
	}
	slices.SortFunc(all, func(a, b request) int { return cmp.Compare(a.off, b.off) })
	for _, r := range all {
		if k := len(requests) - 1; k >= 0 && r.off <= requests[k].off+requests[k].n+gap {
			last := &requests[k]
			last.n, last.columns = max(last.n, r.off+r.n-last.off), append(last.columns, r.columns...)
		} else if r.n > 0 {
			requests = append(requests, r)
		}
	}
	for _, r := range requests {
		size += r.n
	}
	return requests, size
}
