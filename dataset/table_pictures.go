package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/dataset/picture"
	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// PictureColumn is how the files that a column of a table names become a part of x.
type PictureColumn struct {
	Name  string        `json:"name"`
	Steps picture.Steps `json:"steps"`
}

// errNoPicture is the error of a row without a picture. No mean can stand in for that.
var errNoPicture = fmt.Errorf("%w in a column of pictures", column.ErrMissing)

// rowPictures reads the pictures that the rows of a table name. Several goroutines may do so at the same time.
type rowPictures struct {
	columns []PictureColumn
	places  []int // of each column's field in a row
	room    *pictureRoom
}

// each calls use with each column and the file that a row names there. The names are relative to dir.
func (p *rowPictures) each(ctx context.Context, dir string, fields [][]byte, use func(s *picture.Steps, file []byte) error) error {
	for k := range p.columns {
		c, name := &p.columns[k], fields[p.places[k]]
		file, err := pictureNamed(dir, name)
		if err == nil {
			err = p.room.decode(ctx, file, func() error { return use(&c.Steps, file) })
		}
		if err != nil {
			return fmt.Errorf("column %s: %s%w", c.Name, shownFile(name), err)
		}
	}
	return nil
}

// put encodes the pictures of a row as a packed data set has them, and returns the rest of the payload.
func (p *rowPictures) put(ctx context.Context, dir string, fields [][]byte, payload []byte) (rest []byte, err error) {
	err = p.each(ctx, dir, fields, func(s *picture.Steps, file []byte) error {
		if s.Levels == 0 {
			pixels := payload[:s.Len()]
			payload = payload[s.Len():]
			return s.Decode(file, pixels)
		}
		x := make([]float32, s.Len())
		err := decodeDeep(*s, file, x)
		putBits(payload, x)
		payload = payload[4*len(x):]
		return err
	})
	return payload, err
}

// values fills the beginning of x with the pictures of a row, and returns the rest.
func (p *rowPictures) values(ctx context.Context, dir string, fields [][]byte, x []float32) (rest []float32, err error) {
	err = p.each(ctx, dir, fields, func(s *picture.Steps, file []byte) error {
		part := x[:s.Len()]
		x = x[s.Len():]
		return pictureValues(s, file, part)
	})
	return x, err
}

// pictureValues fills x from a picture file, as a model reads it.
func pictureValues(s *picture.Steps, file []byte, x []float32) error {
	if s.Levels != 0 {
		return decodeDeep(*s, file, x)
	}
	pixels := make([]byte, len(x))
	if err := s.Decode(file, pixels); err != nil {
		return err
	}
	kernel.Unit(x, pixels)
	return nil
}

// shownFile begins an error about the file that a field names; "" if it names none.
func shownFile(field []byte) string {
	if b := column.Trim(field); len(b) > 0 && !column.IsMissing(b) {
		return column.Short(b) + ": "
	}
	return ""
}

// pictureNamed reads the file that a field names. Its errors don't name the file.
func pictureNamed(dir string, field []byte) ([]byte, error) {
	path, err := pictureAt(dir, field)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, withoutName(err)
	}
	defer f.Close() // only read from
	file, err := io.ReadAll(io.LimitReader(f, maxImageFile+1))
	if err == nil && len(file) > maxImageFile {
		err = fmt.Errorf("the file has more than %d bytes", maxImageFile)
	}
	return file, withoutName(err)
}

func withoutName(err error) error {
	if at := (*fs.PathError)(nil); errors.As(err, &at) {
		return at.Err
	}
	return err
}

// pictureAt returns the path of the file that a field names. Names may have the separators of Windows, and extensions as in spellings.
func pictureAt(dir string, field []byte) (string, error) {
	name := string(column.Trim(field))
	if name == "" || column.IsMissing([]byte(name)) {
		return "", errNoPicture
	}
	if strings.Contains(name, "://") {
		return "", errors.New("it is a web address (want the name of a file: download the pictures first)")
	}
	var first error
	for _, try := range []string{name, strings.ReplaceAll(name, `\`, "/")} {
		path := filepath.FromSlash(try)
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		for _, path := range spellings(path) {
			info, err := os.Stat(path)
			if err == nil && info.IsDir() {
				err = errors.New("it is a directory (want a picture file)")
			}
			if err == nil {
				return path, nil
			}
			if first == nil {
				first = withoutName(err)
			}
		}
	}
	if errors.Is(first, fs.ErrNotExist) {
		return "", fmt.Errorf("%w in %s (directory says where the files are)", first, filepath.Clean(dir))
	}
	return "", first
}

// spellings returns a path and what it may stand for: its extension may be missing, or in another case.
func spellings(path string) []string {
	all, given := []string{path}, filepath.Ext(path)
	if slices.Contains(picture.Extensions(), strings.ToLower(given)) {
		bare := strings.TrimSuffix(path, given)
		return append(all, bare+strings.ToLower(given), bare+strings.ToUpper(given))
	}
	for _, ext := range picture.Extensions() {
		all = append(all, path+ext, path+strings.ToUpper(ext))
	}
	return all
}

// namesPictures reports whether a field looks like the name of a picture file.
func namesPictures(field string) bool {
	return slices.Contains(picture.Extensions(), strings.ToLower(filepath.Ext(field))) && !strings.Contains(field, "://")
}

// inputName returns the name by which layers take the pictures of a column: that of the column, with _ for what can't be in the
// name of an input.
func inputName(column string) string {
	return strings.NewReplacer(" ", "_", ",", "_").Replace(column)
}

// tablePart is the name by which layers take the numbers of a table that has pictures, too.
const tablePart = "table"

// inputs returns the parts of x and its shape. Without pictures it is one input.
func (c *Columns) inputs() (shape []int, parts []Part) {
	for _, p := range c.Pictures {
		parts = append(parts, Part{inputName(p.Name), []int{p.Steps.Height, p.Steps.Width, p.Steps.Channels()}})
	}
	if len(parts) == 0 {
		return []int{c.Len()}, nil
	}
	if n := c.Len() - c.picturesLen(); n > 0 {
		parts = append(parts, Part{tablePart, []int{n}})
	}
	if len(parts) == 1 {
		return parts[0].Shape, parts
	}
	return []int{c.Len()}, parts
}

// Images returns the shape of the images that x begins with, and their number: those that the row of a table names. Any other x is
// one image, if its shape is that of one.
func (i Info) Images() (shape []int, n int) {
	if p := i.Preprocess; p != nil && p.Table != nil && len(p.Table.Pictures) > 0 && len(i.Inputs) > 0 {
		return i.Inputs[0].Shape, len(p.Table.Pictures)
	}
	return i.Input, 1
}

// picturesLen returns how many values of x are those of pictures, which come first.
func (c *Columns) picturesLen() (n int) {
	for _, p := range c.Pictures {
		n += p.Steps.Len()
	}
	return n
}
