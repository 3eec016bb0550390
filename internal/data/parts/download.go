package parts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// A PartError reports a part that has changed, is gone or is corrupt. Reading it again would not help.
type PartError = source.PartError

// changed returns the error for a part that is no longer what it was.
func (t *Table) changed(p *Part, how string) error { return changed(t.pathOf(p), how) }

func changed(path, how string) error {
	const text = "%s %s since the run began (restore it, or train on the parts as they are now with " +
		"'dlnode train DATA --from RUN --output NAME.yaml')"
	return PartError{Err: fmt.Errorf(text, path, how)}
}

func (t *Table) corrupt(p *Part, err error) error {
	return PartError{Err: fmt.Errorf("%s: %w", t.pathOf(p), err)}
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
	digest   record.Key
	lastPage record.Key // the digest of the bytes before the footer
	size     int
	version  string
}

const (
	keptFooters     = 64      // at least
	keptFooterBytes = 2 << 20 // as they are stored
	contentBytes    = 256     // at each end of a part's pages, which [Part.Content] covers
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
	if err := t.unreadable[p.Name]; err != nil {
		return nil, err
	}
	isKnown, f := p.Rows != nil, &footer{}
	var margin int64
	if !isKnown {
		margin = contentBytes
	}
	before, tail, err := source.ReadFooter(func(dst []byte, off int64) (err error) {
		f.version, err = t.readAt(ctx, p, dst, off)
		return err
	}, p.Size, margin)
	switch noFooter := errors.Is(err, source.ErrNoFooter); {
	case noFooter && isKnown:
		return nil, t.changed(p, "has changed")
	case noFooter && strings.HasSuffix(p.Name, ".parquet"):
		return nil, t.corrupt(p, fmt.Errorf("%w; it may be cut off (write or upload it again)", err))
	case noFooter:
		return nil, t.corrupt(p, fmt.Errorf("%w; %w", err, ErrNotParquet))
	case buffer.IsShortage(err):
		return nil, t.corrupt(p, err)
	case err != nil:
		return nil, err
	}
	f.digest, f.size = record.OfBytes(tail), len(tail)
	if isKnown && f.digest != p.Footer {
		return nil, t.changed(p, "has changed")
	}
	if f.Footer, err = reader.ParseFooter(t.pathOf(p), p.Size, tail, t.options.Format); err != nil {
		return nil, t.corrupt(p, err)
	}
	f.lastPage = record.OfBytes(before)
	t.keepFooter(p, f)
	return f, nil
}

func (t *Table) keepFooter(p *Part, f *footer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.footers {
		if len(t.footers) < max(keptFooters, keptFooterBytes/f.size) {
			break
		}
		delete(t.footers, name)
	}
	t.footers[p.Name] = f
}

// contentOf returns [Part.Content].
func (t *Table) contentOf(ctx context.Context, p *Part, f *footer) (record.Key, error) {
	first := make([]byte, min(contentBytes, p.Size))
	if _, err := t.readAt(ctx, p, first, 0); err != nil {
		return 0, err
	}
	return record.OfBytes(first).With(f.lastPage) | 1, nil
}

// A download holds the bytes of some columns of a row group.
type download struct {
	footer  *footer
	columns []reader.GroupColumn
	version string    // of the part, if that is not the one that was listed
	times   *rowTimes // nil unless the row group has scattered slices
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
		return d, t.addTimes(ctx, g, d)
	}
	f, err := t.footerOf(ctx, g.part)
	if err != nil {
		return nil, err
	}
	d, places := &download{footer: f}, match.Index(t.Columns)
	all := source.Project(f.Footer, t.Columns, g.part.Partition)
	for _, name := range columns {
		d.columns = append(d.columns, all[places[name]])
	}
	err = source.Download(func(dst []byte, off int64) error {
		version, err := t.readAt(ctx, g.part, dst, off)
		if err == nil && version != f.version {
			f, err = t.readFooter(ctx, g.part)
		}
		if version != t.versions[g.part.Name] {
			d.version = version
		}
		return err
	}, d.footer.Footer, g.number, d.columns, memory)
	if buffer.IsShortage(err) {
		err = fmt.Errorf("%s: %w", t.pathOf(g.part), err)
	}
	if err != nil {
		return nil, err
	}
	return d, t.addTimes(ctx, g, d)
}
