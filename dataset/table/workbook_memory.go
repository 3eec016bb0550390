package table

import (
	"archive/zip"
	"encoding/xml"
	"io"
	"strconv"
	"strings"
)

// maxLoadedXML is the size in bytes above which the library keeps a sheet or the shared strings in a temporary file.
const maxLoadedXML = 16 << 20

// libraryBytes estimates the memory that the library needs for a workbook, whichever rows are read.
func libraryBytes(parts *zip.Reader) (need int64) {
	const (
		perLoadedString = 320 // its elements, and its entry in a map
		perStoredString = 72  // its offsets in the temporary file
	)
	for _, part := range parts.File {
		need += 2 * int64(min(part.CompressedSize64, maxWorkbook)) // the file is copied to a growing buffer
		size := int64(min(part.UncompressedSize64, maxWorkbook))
		name := strings.ToLower(part.Name)
		isStrings := name == "xl/sharedstrings.xml"
		isSheet := strings.HasPrefix(name, "xl/worksheets/sheet")
		switch {
		case isStrings && size > maxLoadedXML:
			need += perStoredString * countStrings(part, size)
		case isStrings:
			need += 3*size + perLoadedString*countStrings(part, size)
		case !isSheet || size <= maxLoadedXML:
			need += 2 * size
		}
	}
	return need
}

// countStrings returns the number of shared strings that their part declares, or else counts them.
func countStrings(part *zip.File, size int64) int64 {
	most := size / int64(len("<si><t>a</t></si>"))
	in, err := part.Open()
	if err != nil {
		return most // the library reports the error
	}
	defer in.Close() // only read from
	var counted int64
	for d := xml.NewDecoder(io.LimitReader(in, size)); ; {
		token, err := d.RawToken()
		if err != nil {
			return counted // the part has ended, or the library reports the error
		}
		element, _ := token.(xml.StartElement)
		switch element.Name.Local {
		case "sst":
			if n, err := strconv.ParseUint(attribute(element, "uniqueCount"), 10, 32); err == nil {
				return min(most, int64(n))
			}
		case "si":
			counted++
		}
	}
}
