package picture

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// HeadBytes is the number of leading bytes of a file that Look needs.
const HeadBytes = 32

// Format is the format of a file.
type Format struct {
	Name string // such as "JPEG"; "" if the file is not an image
	Read bool   // Decode supports it
	Deep bool   // it may be 16-bit grayscale; check with Peak
}

const pngStart = "\x89PNG\r\n\x1a\n"

// signatures are the first bytes of formats.
var signatures = []struct{ start, name string }{
	{"\xff\xd8", "JPEG"}, {pngStart, "PNG"}, {"GIF87a", "GIF"}, {"GIF89a", "GIF"},
	{"II*\x00", "TIFF"}, {"MM\x00*", "TIFF"}, {"II+\x00", "BigTIFF"}, {"MM\x00+", "BigTIFF"},
	{"\xff\x0a", "JPEG XL"}, {"\x00\x00\x00\x0cJXL ", "JPEG XL"}, {"\x00\x00\x00\x0cjP  ", "JPEG 2000"}, {"\xff\x4f\xff\x51", "JPEG 2000"},
	{"8BPS", "Photoshop"}, {"FUJIFILMCCD-RAW", "raw"}, {"IIRO", "raw"}, {"IIRS", "raw"}, {"IIU\x00", "raw"},
	{"P4\n", "PNM"}, {"P5\n", "PNM"}, {"P6\n", "PNM"}, {"P5 ", "PNM"}, {"P6 ", "PNM"},
}

// brands are the formats of files that begin with an "ftyp" box, by the first letters of the brand.
var brands = []struct{ start, name string }{
	{"hei", "HEIC"}, {"hev", "HEIC"}, {"mif1", "HEIC"}, {"msf1", "HEIC"}, {"avi", "AVIF"}, {"crx", "raw"},
}

// rawExtensions are the extensions of camera raw files. Most of them look like a TIFF file that holds a thumbnail.
var rawExtensions = strings.Fields(`.3fr .arw .cr2 .cr3 .crw .dcr .dng .erf .fff .iiq .k25 .kdc .mef .mos .mrw .nef .nrw .orf
	.pef .raf .raw .rw2 .rwl .sr2 .srf .srw .x3f`)

// Extensions returns the extensions of the files that Decode reads, in lower case.
func Extensions() []string {
	return strings.Fields(".jpg .jpeg .png .webp .gif .bmp .tif .tiff .jpe .jfif .jif .dib")
}

// Look detects the format of a file from its first HeadBytes, and from its name if those are inconclusive.
func Look(name string, head []byte) Format {
	f := formatOf(head)
	if slices.Contains(rawExtensions, strings.ToLower(path.Ext(name))) && (f == "TIFF" || f == "") {
		f = "raw"
	}
	_, read := decoders[f]
	return Format{Name: f, Read: read, Deep: f == "TIFF" || f == "PNG" && len(head) > pngColorAt && head[pngDepthAt] == 16 && head[pngColorAt] == 0}
}

func formatOf(head []byte) string {
	for _, s := range signatures {
		if bytes.HasPrefix(head, []byte(s.start)) {
			if s.name == "TIFF" && bytes.HasPrefix(head[min(len(head), 8):], []byte("CR\x02")) {
				return "raw"
			}
			return s.name
		}
	}
	switch {
	case len(head) >= 12 && string(head[:4]) == "RIFF" && string(head[8:12]) == "WEBP":
		return "WebP"
	case len(head) >= 18 && string(head[:2]) == "BM" && head[15] == 0 && head[16] == 0 && head[17] == 0 && binary.LittleEndian.Uint32(head[14:]) >= 12:
		return "BMP"
	case len(head) >= 12 && string(head[4:8]) == "ftyp":
		for _, b := range brands {
			if bytes.HasPrefix(head[8:], []byte(b.start)) {
				return b.name
			}
		}
	}
	return ""
}

var errEmpty = errors.New("the file is empty")

// unsupportedError returns the error for a file that no decoder supports.
func unsupportedError(file []byte) error {
	if f := formatOf(file); f != "" {
		return fmt.Errorf("%s files are not supported (use JPEG, PNG, WebP, GIF, BMP or TIFF)", f)
	}
	return fmt.Errorf("offset 0: not an image: it starts with % x", file[:min(len(file), 4)])
}

// IsImage reports whether a file starts like an image, in a supported format or not.
func IsImage(head []byte) bool { return Look("", head).Name != "" }
