package imagefile

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ErrMissing is the error for a missing image path, which cannot be imputed.
var ErrMissing = fmt.Errorf("%w in an image column", column.ErrMissing)

var (
	errURL       = errors.New("URLs are not supported (download the images and use file paths)")
	errDirectory = errors.New("it is a directory, not an image file")
)

const directoryHint = "(set directory to the location of the images)"

// Embedded returns the base64 text of the file that a table field contains as a data URL, such as data:image/png;base64,iVBOR.
func Embedded(field []byte) (encoded []byte, ok bool) {
	if field = column.Trim(field); !bytes.HasPrefix(field, []byte("data:")) {
		return nil, false
	}
	_, encoded, ok = bytes.Cut(field, []byte(";base64,"))
	return encoded, ok
}

// Read reads the file that a table field refers to or contains. Its errors do not include the path.
func Read(dir string, field []byte) ([]byte, error) {
	if encoded, ok := Embedded(field); ok {
		return base64.StdEncoding.AppendDecode(nil, encoded)
	}
	path, err := Find(dir, field)
	if err != nil {
		return nil, err
	}
	file, err := files.ReadRegular(path, MaxBytes)
	return file, files.WithoutPath(err)
}

// Find returns the path of the file that a table field refers to, relative to dir. The field may use Windows separators, and
// its extension may be missing or in a different case. The path of an embedded file is "".
func Find(dir string, field []byte) (string, error) {
	if _, ok := Embedded(field); ok {
		return "", nil
	}
	name := string(column.Trim(field))
	if name == "" || column.IsMissing([]byte(name)) {
		return "", ErrMissing
	}
	if strings.Contains(name, "://") {
		return "", errURL
	}
	var first error
	for _, try := range []string{name, strings.ReplaceAll(name, `\`, "/")} {
		path := filepath.FromSlash(try)
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		for _, path := range candidates(path) {
			info, err := os.Stat(path)
			if err == nil && info.IsDir() {
				err = errDirectory
			}
			if err == nil {
				return path, nil
			}
			if first == nil {
				first = files.WithoutPath(err)
			}
		}
	}
	if errors.Is(first, fs.ErrNotExist) {
		return "", fmt.Errorf("%w in %s %s", first, filepath.Clean(dir), directoryHint)
	}
	return "", first
}

// candidates returns the candidates for a path whose extension may be missing or in a different case.
func candidates(path string) []string {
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

// IsPath reports whether a field looks like the path of an image file, or like the beginning of an embedded one.
func IsPath(field string) bool {
	if encoded, ok := Embedded([]byte(field)); ok {
		head, _ := base64.StdEncoding.AppendDecode(nil, encoded) // the part before any error
		return picture.Look("", head).Name != ""
	}
	return slices.Contains(picture.Extensions(), strings.ToLower(filepath.Ext(field))) && !strings.Contains(field, "://")
}

// Digest returns the SHA-256 of the file that a table field refers to, or of the error if it cannot be read.
func Digest(dir string, field []byte) [sha256.Size]byte {
	file, err := Read(dir, field)
	if err != nil {
		file = []byte(keyTexts.Replace(err.Error()))
	}
	return sha256.Sum256(file)
}

// keyTexts converts the errors of [Read] to the wording that is hashed into cache keys, which must not change.
var keyTexts = strings.NewReplacer(
	ErrMissing.Error(), "the value is missing in a column of pictures",
	errURL.Error(), "it is a web address (want the name of a file: download the pictures first)",
	errDirectory.Error(), "it is a directory (want a picture file)",
	directoryHint, "(directory says where the files are)")
