package table

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/buffer"
)

// This file reads the XML of a sheet before the library does, and bounds what the library will hold of one row.

const (
	// maxRowXML and maxRowElements limit the XML of a row, in bytes and in elements. Excel has 16,384 columns.
	maxRowXML, maxRowElements = 4 * MaxRow, 1 << 20
	// maxRowText is the size of a row's values at which a workbook is rejected. Below it, a row above MaxRow is malformed.
	maxRowText = 4 * MaxRow
	// maxXMLDepth is the limit of nested elements in a sheet. Those of Excel have about 10.
	maxXMLDepth = 100
)

func errLongSheetRow(row int) error {
	return fmt.Errorf("row %d has more than %d MiB, and the limit is %d MiB", row, maxRowText>>20, MaxRow>>20)
}

// scanSheet calls visit for each element of a sheet.
func (w *workbook) scanSheet(ctx context.Context, sheet string, visit func(xml.StartElement) error) error {
	if err := w.measureStrings(ctx); err != nil {
		return err
	}
	part, err := w.openSheet(sheet)
	if err != nil {
		return err
	}
	defer part.Close() // only read from
	input := &io.LimitedReader{R: archive.Interruptible(ctx, part), N: maxRowXML}
	d := &sheetDecoder{Decoder: xml.NewDecoder(input), input: input, stringBytes: w.stringBytes}
	d.CharsetReader = w.CharsetReader
	for err == nil {
		var e xml.StartElement
		if e, err = d.next(); err == nil {
			err = visit(e)
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// measureStrings sets w.stringBytes, unless that is done.
func (w *workbook) measureStrings(ctx context.Context) error {
	if w.stringBytes != nil {
		return nil
	}
	w.stringBytes = []int32{}
	for _, part := range w.parts.File {
		if partName(part.Name) != sharedStringsPart {
			continue
		}
		in, err := part.Open()
		if err == nil {
			err = errors.Join(w.addStrings(xml.NewDecoder(archive.Interruptible(ctx, in))), in.Close())
		}
		if err != nil {
			return fmt.Errorf("%s: %w", part.Name, err)
		}
	}
	return nil
}

// addStrings enters the strings of a part into w.stringBytes. If several parts have that name, the longest ones count.
func (w *workbook) addStrings(d *xml.Decoder) error {
	d.CharsetReader = w.CharsetReader
	const itemDepth = 2
	for index, depth, size := -1, 0, 0; ; {
		token, err := d.RawToken()
		switch token := token.(type) {
		case xml.StartElement:
			depth++
			if token.Name.Local != "si" {
				break
			}
			if depth != itemDepth {
				return errors.New("the workbook is corrupt: a string is not in the list of strings")
			}
			if index, size = index+1, 0; index == len(w.stringBytes) {
				w.stringBytes, err = buffer.Grow(w.stringBytes, 1)
				w.stringBytes = append(w.stringBytes, 0)
			}
		case xml.EndElement:
			depth--
		case xml.CharData:
			size += len(token)
			if index >= 0 && depth > itemDepth {
				w.stringBytes[index] = max(w.stringBytes[index], int32(min(size, maxRowText+1)))
			}
		}
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// sheetDecoder reads the XML of a sheet, and fails where the library would hold too much of it at once.
type sheetDecoder struct {
	*xml.Decoder
	input    *io.LimitedReader // what the current row may still take
	elements int               // of the current row
	depth    int
	ended    bool // the list of rows has ended

	// The library adds a row to the one before it unless its number is higher.
	row, highestRow int

	// The library copies a shared string for each cell that refers to it.
	stringBytes []int32 // as in workbook
	shared      int     // bytes of such copies in the current row
	cellDepth   int     // 0 outside a cell
	isShared    bool    // the current cell has the index of a shared string
	index       []byte  // the text of that index so far
}

// next returns the next element that starts, or io.EOF.
func (d *sheetDecoder) next() (xml.StartElement, error) {
	for {
		token, err := d.RawToken()
		if d.input.N == 0 || d.elements > maxRowElements {
			err = fmt.Errorf("a row exceeds the limit of %d MiB or %d elements of XML", maxRowXML>>20, maxRowElements)
		}
		if err != nil {
			return xml.StartElement{}, err
		}
		switch e := token.(type) {
		case xml.StartElement:
			return e, d.start(e)
		case xml.CharData:
			if d.isShared && d.depth == d.cellDepth+1 {
				d.index = append(d.index, e...)
			}
		case xml.EndElement:
			d.end(e)
			if d.shared > maxRowText {
				return xml.StartElement{}, errLongSheetRow(d.highestRow)
			}
		}
	}
}

func (d *sheetDecoder) start(e xml.StartElement) error {
	if d.depth++; d.depth > maxXMLDepth {
		return fmt.Errorf("the XML is nested more than the limit of %d levels deep", maxXMLDepth)
	}
	d.elements++
	name := e.Name.Local
	if d.cellDepth > 0 && (name == "row" || name == "c") {
		return fmt.Errorf("the workbook is corrupt: a cell of row %d contains a row or a cell", d.row)
	}
	switch name {
	case "c":
		d.cellDepth = d.depth
		d.isShared = slices.ContainsFunc(e.Attr, func(a xml.Attr) bool { return a.Name.Local == "t" && a.Value == "s" })
	case "row":
		number, _ := strconv.Atoi(attribute(e, "r")) // it is optional
		d.ended, d.row = false, d.row+1
		if number != 0 {
			d.row = number
		}
		if d.row > d.highestRow {
			d.highestRow, d.input.N, d.elements, d.shared = d.row, maxRowXML, 0, 0
		}
	default:
		if d.ended {
			d.input.N, d.elements = maxRowXML, 0
		}
	}
	return nil
}

func (d *sheetDecoder) end(e xml.EndElement) {
	switch {
	case d.cellDepth == 0:
		d.ended = d.ended || e.Name.Local == "sheetData"
	case d.depth == d.cellDepth:
		d.cellDepth, d.isShared = 0, false
	case d.depth == d.cellDepth+1 && len(d.index) > 0:
		index, _ := strconv.Atoi(strings.TrimSpace(string(d.index))) // the library takes any other text for 0
		d.index = d.index[:0]
		if e.Name.Local == "v" && 0 <= index && index < len(d.stringBytes) {
			d.shared += int(d.stringBytes[index])
		}
	}
	d.depth = max(0, d.depth-1)
}
