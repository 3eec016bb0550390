package parts

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	reader "github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// A PartError reports a part that has changed, is gone or is corrupt. Reading it again would not help.
type PartError struct{ error }

// Unwrap returns the cause.
func (e PartError) Unwrap() error { return e.error }

// changed returns the error for a part that is no longer what it was.
func (t *Table) changed(p *Part, how string) error { return changed(t.pathOf(p), how) }

func changed(path, how string) error {
	const text = "%s %s since the run began (restore it, or train on the parts as they are now with " +
		"'dlnode train DATA --from RUN --output NAME.yaml')"
	return PartError{fmt.Errorf(text, path, how)}
}

func (t *Table) corrupt(p *Part, err error) error {
	return PartError{fmt.Errorf("%s: %w", t.pathOf(p), err)}
}

// isFinal reports whether repeating a request would give the same error.
func isFinal(err error) bool {
	return errors.As(err, new(PartError)) || buffer.IsShortage(err) ||
		errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrInvalid)
}

// withRetries repeats a request a few times after transient failures. It is for opening a table, which a user awaits.
func withRetries[T any](ctx context.Context, request func() (T, error)) (result T, err error) {
	err = retry.Do(ctx, 500*time.Millisecond, func() (err error) {
		if result, err = request(); isFinal(err) {
			return retry.Final(err)
		}
		return err
	})
	if err != nil && !isFinal(err) {
		err = unavailableError{err}
	}
	return result, err
}

// readAt fills dst with the bytes of a part from off on, and returns the version of the part that they are from.
func (t *Table) readAt(ctx context.Context, p *Part, dst []byte, off int64) (version string, err error) {
	content, version, err := t.store.Range(ctx, p.Name, off, int64(len(dst)))
	if errors.Is(err, fs.ErrNotExist) {
		return "", t.changed(p, "was removed")
	}
	if err != nil {
		return "", err
	}
	defer content.Close() // only read from
	_, err = io.ReadFull(content, dst)
	if isShort := err == io.EOF || err == io.ErrUnexpectedEOF; isShort && version != t.versions[p.Name] {
		return "", t.changed(p, "has changed")
	}
	if err != nil {
		return "", fmt.Errorf("reading %s: %w", t.pathOf(p), err)
	}
	return version, nil
}

// A footer is that of one version of a part.
type footer struct {
	*reader.Footer
	digest  record.Key
	version string
}

const (
	keptFooters = 64
	trailerSize = 8 // the length of the footer, and "PAR1"
)

// footerOf returns the footer of a part, which it reads unless it has done so lately.
func (t *Table) footerOf(ctx context.Context, p *Part) (*footer, error) {
	t.mu.Lock()
	f := t.footers[p.Name]
	t.mu.Unlock()
	if f != nil {
		return f, nil
	}
	return t.readFooter(ctx, p)
}

// readFooter reads the footer of a part. If the part is known, the footer must not have changed.
func (t *Table) readFooter(ctx context.Context, p *Part) (*footer, error) {
	isKnown := p.Rows != nil
	invalid := func(err error) error {
		if isKnown {
			return t.changed(p, "has changed")
		}
		return t.corrupt(p, err)
	}
	noFooter := ErrNotParquet
	if strings.HasSuffix(p.Name, ".parquet") {
		noFooter = errors.New("it may be cut off (write or upload it again)")
	}
	noFooter = fmt.Errorf("it does not end with the footer of a Parquet file; %w", noFooter)
	if p.Size <= trailerSize {
		return nil, invalid(noFooter)
	}
	trailer := make([]byte, trailerSize)
	if _, err := t.readAt(ctx, p, trailer, p.Size-trailerSize); err != nil {
		return nil, err
	}
	length := trailerSize + int64(binary.LittleEndian.Uint32(trailer))
	if string(trailer[4:]) != "PAR1" || length > p.Size {
		return nil, invalid(noFooter)
	}
	if err := buffer.Check(length); err != nil {
		return nil, t.corrupt(p, err)
	}
	tail, f := make([]byte, length), &footer{}
	var err error
	if f.version, err = t.readAt(ctx, p, tail, p.Size-length); err != nil {
		return nil, err
	}
	if f.digest = record.OfBytes(tail); isKnown && f.digest != p.Footer {
		return nil, t.changed(p, "has changed")
	}
	if f.Footer, err = reader.ParseFooter(t.pathOf(p), p.Size, tail, t.options.Format); err != nil {
		return nil, t.corrupt(p, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.footers {
		if len(t.footers) >= keptFooters {
			delete(t.footers, name)
		}
	}
	t.footers[p.Name] = f
	return f, nil
}

// A download holds the bytes of some columns of a row group.
type download struct {
	footer  *footer
	columns []reader.GroupColumn
	version string // of the part, if that is not the one that was listed
}

// digest identifies the content.
func (d *download) digest() record.Key {
	var digest record.Key
	for _, c := range d.columns {
		digest = digest.With(record.OfBytes(c.Content))
	}
	return digest | 1 // 0 stands for an unknown digest
}

// download reads some columns of a row group. It uses the memory at *memory if that is large enough, and else replaces
// it.
func (t *Table) download(ctx context.Context, g *group, columns []string, memory *[]byte) (*download, error) {
	if d := t.options.Kept.take(t, g, columns); d != nil {
		return d, nil
	}
	f, err := t.footerOf(ctx, g.part)
	if err != nil {
		return nil, err
	}
	d := &download{footer: f}
	for _, name := range columns {
		index := slices.Index(f.Columns(), name)
		d.columns = append(d.columns, reader.GroupColumn{Name: name, Index: index, Constant: g.part.Partition[name]})
	}
	requests, size := d.plan(g.number)
	if int64(cap(*memory)) < size {
		if err := buffer.Check(size); err != nil {
			return nil, fmt.Errorf("%s: %w", t.pathOf(g.part), err)
		}
		*memory = make([]byte, size+size/8) // the next row group is a little larger, half of the time
	}
	free := (*memory)[:size]
	for _, r := range requests {
		version, err := t.readAt(ctx, g.part, free[:r.n], r.off)
		if err == nil && version != f.version {
			f, err = t.readFooter(ctx, g.part)
		}
		if err != nil {
			return nil, err
		}
		if version != t.versions[g.part.Name] {
			d.version = version
		}
		for _, c := range r.columns {
			off, n := f.Extent(g.number, c.Index)
			c.Content = free[off-r.off:][:n]
		}
		free = free[r.n:]
	}
	return d, nil
}

// A request is for n bytes of a part, from off on, which hold some columns.
type request struct {
	off, n  int64
	columns []*reader.GroupColumn
}

// plan returns the requests for the columns of a row group, and their total size.
func (d *download) plan(number int) (requests []request, size int64) {
	const gap = 256 << 10 // so many bytes take about as long as another request
	var all []request
	for i := range d.columns {
		if c := &d.columns[i]; c.Index >= 0 {
			off, n := d.footer.Extent(number, c.Index)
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
