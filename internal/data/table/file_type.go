package table

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// foreign lists the signatures of files that are not tables, with the error for each.
var foreign = []struct{ head, what string }{
	{"\xd0\xcf\x11\xe0", "this is a legacy (.xls) or password-protected workbook: save it as .xlsx or CSV"},
	{"%PDF", "this is a PDF document, not a table: save the table as CSV"},
	{"\x89PNG", "this is an image, not a table"},
	{"\xff\xd8\xff", "this is an image, not a table"},
	{"GIF8", "this is an image, not a table"},
	{"{\\rtf", "this is a text document (RTF), not a table: save it as CSV"},
	{"SQLite format 3", "this is an SQLite database: export the table as CSV"},
	{"\x89HDF", "this is an HDF5 file: save the table as CSV or Parquet"},
	{"ARROW1", "this is a Feather file: save the table as CSV or Parquet"},
	{"\x93NUMPY", "this is a NumPy array: use the kind npz"},
	{"\xff\xff\xff\xff", "this looks like an Arrow stream: save the table as Parquet"},
	{"Obj\x01", "this is an Avro file: save the table as Parquet"},
	{"version https://git-lfs", "this is a Git LFS pointer, not the file itself: download it with git lfs pull"},
	{"\x04\x22\x4d\x18", "the file is compressed with LZ4: decompress it, or use gzip, zstd or bzip2"},
	{"\xfd7zXZ", "the file is compressed with xz: decompress it, or use gzip, zstd or bzip2"},
	{"7z\xbc\xaf", "this is an archive (7z): extract it"},
	{"Rar!", "this is an archive (RAR): extract it"},
}

// kindBytes is the number of leading bytes used to detect the file type.
const kindBytes = 64 << 10

// CheckFile returns an error if the first bytes of a file, which may be compressed, show that it is not a table. It
// lets callers fail early, before reading the whole file.
func CheckFile(path string, o Options) error {
	f, err := files.OpenRegular(path)
	if err != nil {
		return err
	}
	defer f.Close() // only read from
	in, err := compressed.NewReader(bufio.NewReader(f))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	head, err := io.ReadAll(io.LimitReader(in, kindBytes))
	if err != nil {
		return nil // the full read reports the error
	}
	if err := checkHead(head, o); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// checkHead returns an error if head, the first kindBytes of a file or all of it, belongs to another file type.
func checkHead(head []byte, o Options) error {
	if o.Released || bytes.HasPrefix(head, []byte("PK\x03\x04")) || bytes.HasPrefix(head, []byte("PAR1")) {
		return nil
	}
	err := checkKind(head)
	if err == nil && o.Encoding == "" && bytes.IndexByte(head, 0) >= 0 {
		_, err = charset.Detect(head)
		if charset.Invalid(head) > len(head)-utf8.UTFMax { // head ends inside a character
			err = nil
		}
	}
	return err
}

// isWorkbook reports whether a file is a zip archive with the parts of an Excel workbook.
func isWorkbook(b []byte) bool {
	return bytes.HasPrefix(b, []byte("PK\x03\x04")) && bytes.Contains(b, []byte("xl/workbook"))
}

// errWebPage is returned for an HTML page, which a web server may have sent instead of the file.
var errWebPage = errors.New("this is a web page, not a table (was the page downloaded instead of the raw file?)")

// checkKind returns an error if the first bytes of a file show that it is not a table.
func checkKind(b []byte) error {
	if compressed.Is(b) {
		return errors.New("the content is still compressed: decompress it")
	}
	for _, f := range foreign {
		if bytes.HasPrefix(b, []byte(f.head)) {
			return errors.New(f.what)
		}
	}
	if bytes.HasPrefix(b, []byte("PK\x03\x04")) {
		if bytes.Contains(b[:min(len(b), 128)], []byte("opendocument")) {
			return errors.New("this is an OpenDocument file: save it as .xlsx or CSV")
		}
		return errors.New("this is a zip archive: extract it, or give it the extension .zip")
	}
	head := strings.ToLower(string(bytes.TrimSpace(bytes.TrimPrefix(b[:min(len(b), 512)], []byte("\ufeff")))))
	for _, tag := range []string{"<!doctype html", "<html", "<head", "<body", "<table"} {
		if strings.HasPrefix(head, tag) {
			return errWebPage
		}
	}
	if strings.HasPrefix(head, "<?xml") {
		return errors.New("this is an XML file, not a table: save it as .xlsx or CSV")
	}
	return nil
}
