package table

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/buffer"
)

// This file bounds what the library allocates, before the library sees a workbook.

const (
	// maxWorkbook is the maximum decompressed size of a workbook, in bytes. Ten megabytes can expand to gigabytes.
	maxWorkbook = 1 << 30
	// maxLoadedXML is the size in bytes above which the library keeps a sheet or the shared strings in a temporary file.
	maxLoadedXML = 16 << 20

	sharedStringsPart = "xl/sharedstrings.xml" // as partName spells it
)

// checkLibraryMemory returns an error unless the library has the memory for a workbook, whichever rows are read.
func checkLibraryMemory(parts *zip.Reader) error {
	var total uint64
	for _, part := range parts.File {
		if total += min(part.UncompressedSize64, maxWorkbook+1); total > maxWorkbook {
			return fmt.Errorf("its parts have more than the limit of %d MiB (save the table as CSV)", maxWorkbook>>20)
		}
	}
	main, err := mainParts(parts)
	if err != nil {
		return err
	}
	var need int64
	for _, part := range parts.File {
		need += libraryBytes(part, main)
		if err := buffer.Check(need); err != nil {
			return fmt.Errorf("%.100q: %w", part.Name, err)
		}
	}
	return nil
}

// partName returns the name of a part in one spelling.
func partName(name string) string {
	return path.Clean("/" + strings.ToLower(strings.ReplaceAll(name, `\`, "/")))[1:]
}

// libraryBytes estimates the memory that the library needs for a part. It is mostly that of the decoded elements.
func libraryBytes(part *zip.File, main []string) int64 {
	const (
		loaded = 160 // an element of a string or of the order of calculations
		stored = 48  // a string has two elements, and its offsets in the temporary file
		other  = 400 // a style has a pointer for each of its attributes, in a slice that grows
	)
	decoded := []string{"[content_types].xml", "xl/_rels/workbook.xml.rels", "xl/styles.xml", "xl/theme/theme1.xml"}
	name, size := partName(part.Name), int64(part.UncompressedSize64)
	need := 2 * int64(min(part.CompressedSize64, maxWorkbook)) // the file is copied to a growing buffer
	switch {
	case slices.Contains(decoded, name), slices.Contains(main, name):
		return need + 3*size + other*countElements(part)
	case name == sharedStringsPart && size > maxLoadedXML:
		return need + stored*countElements(part)
	case name == sharedStringsPart, name == "xl/calcchain.xml":
		return need + 3*size + loaded*countElements(part)
	case strings.HasPrefix(name, "xl/worksheets/sheet") && size > maxLoadedXML:
		return need
	}
	return need + 2*size
}

// relationships is the content of a part that refers to others.
type relationships struct {
	Relationship []struct {
		ID     string `xml:"Id,attr"`
		Type   string `xml:",attr"`
		Target string `xml:",attr"`
	}
}

// mainParts returns the names that the package gives to the part with the list of sheets, and to its relationships.
func mainParts(parts *zip.Reader) (names []string, err error) {
	const mostBytes = 1 << 20 // Excel writes 600
	for _, part := range parts.File {
		if partName(part.Name) != "_rels/.rels" {
			continue
		}
		in, err := part.Open()
		if err != nil {
			return nil, err
		}
		var links relationships
		d := xml.NewDecoder(io.LimitReader(in, mostBytes))
		d.CharsetReader = func(_ string, text io.Reader) (io.Reader, error) { return text, nil } // the names are ASCII
		if err := errors.Join(d.Decode(&links), in.Close()); err != nil {
			return nil, fmt.Errorf("%s: %w", part.Name, err)
		}
		if part.UncompressedSize64 > mostBytes {
			return nil, fmt.Errorf("%s has %d bytes, the limit is %d", part.Name, part.UncompressedSize64, mostBytes)
		}
		for _, link := range links.Relationship {
			if strings.HasSuffix(link.Type, "/officeDocument") {
				dir, file := path.Split(partName(link.Target))
				names = append(names, dir+file, dir+"_rels/"+file+".rels")
			}
		}
	}
	return names, nil
}

// countElements returns about the number of elements in a part. It does not believe a count that the part declares.
func countElements(part *zip.File) (n int64) {
	in, err := part.Open()
	if err != nil {
		return 0 // the library reports the error
	}
	defer in.Close() // only read from
	for chunk := make([]byte, min(32<<10, part.UncompressedSize64+1)); err == nil; {
		var size int
		size, err = io.ReadFull(in, chunk) // the part ends, or the library reports the error
		n += int64(bytes.Count(chunk[:size], []byte("<")) - bytes.Count(chunk[:size], []byte("</")))
	}
	return n
}
