package table

import (
	"archive/zip"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// sheetError reads a workbook with one shared string and the given content of its sheet.
func sheetError(t *testing.T, version int, shared, sheet string) error {
	const schemas = "http://schemas.openxmlformats.org/"
	const links = schemas + "officeDocument/2006/relationships"
	element := func(name, content string) string {
		return fmt.Sprintf(`<%s xmlns="%sspreadsheetml/2006/main" xmlns:r=%q>%s</%[1]s>`, name, schemas, links, content)
	}
	link := func(kind, target string) string {
		const text = `<Relationships xmlns="%spackage/2006/relationships">` +
			`<Relationship Id="a" Type="%s/%s" Target=%q/></Relationships>`
		return fmt.Sprintf(text, schemas, links, kind, target)
	}
	var file strings.Builder
	z := zip.NewWriter(&file)
	for name, content := range map[string]string{
		"_rels/.rels":                link("officeDocument", "xl/workbook.xml"),
		"xl/_rels/workbook.xml.rels": link("worksheet", "worksheets/sheet1.xml"),
		"xl/workbook.xml":            element("workbook", `<sheets><sheet name="a" sheetId="1" r:id="a"/></sheets>`),
		"xl/worksheets/sheet1.xml":   element("worksheet", sheet),
		"xl/sharedStrings.xml":       element("sst", "<si><t>x</t></si><si><t>"+shared+"</t></si>"),
	} {
		part, err := z.CreateHeader(&zip.FileHeader{Name: name})
		check(t, err)
		_, err = io.WriteString(part, content)
		check(t, err)
	}
	check(t, z.Close())
	tb, err := Read(t.Context(), strings.NewReader(file.String()), "a.xlsx", t.TempDir(), Options{Numerics: version})
	if err == nil {
		check(t, tb.Close())
	}
	return err
}

func TestARowCannotRepeatASharedStringWithoutLimit(t *testing.T) {
	const short, long, cells = `<c t="s"><v>0</v></c>`, `<c t="s"><v>1</v></c>`, 1000
	shared := strings.Repeat("a", 256<<10)
	for _, c := range []struct{ rows, want string }{
		{"<row>" + strings.Repeat(long, cells) + "</row>", "row 1 has more than 64 MiB"},
		{strings.Repeat(`<row r="7">`+long+"</row>", cells), "row 7 has more than 64 MiB"},
		{"<row>" + strings.Repeat(`<c t="n" t="s"><v> <![CDATA[0]]>1<a>5</a></v></c>`, cells) + "</row>", "row 1 has more"},
		{"<row>" + strings.Repeat(`<c t="s"><row/><v>1</v></c>`, cells) + "</row>", "contains a row or a cell"},
		{"<row>" + short + "</row><row>" + long + "</row>" + strings.Repeat("<row>"+short+"</row>", cells), "<nil>"},
	} {
		for _, version := range []int{numerics.V3, numerics.Newest} {
			var err error
			used := allocatedBy(func() { err = sheetError(t, version, shared, "<sheetData>"+c.rows+"</sheetData>") })
			if !strings.Contains(fmt.Sprint(err), c.want) || used > maxRowText {
				t.Errorf("%.60s, numerics %d: got %v after allocating %d bytes, want %q", c.rows, version, err, used, c.want)
			}
		}
	}
}

func TestNumerics3LoadsOnlySheetsThatFit(t *testing.T) {
	t.Parallel()
	const rows = `<sheetData><row><c><v>1</v></c></row><row><c><v>2</v></c></row></sheetData>`
	merged := func(n int) string {
		return "<mergeCells>" + strings.Repeat(`<mergeCell ref="A2:XFD1048576"/>`, n) + "</mergeCells>"
	}
	var sparse strings.Builder // the library would fill it with 1.6 billion cells
	for row := 1; row <= 100_000; row++ {
		fmt.Fprintf(&sparse, `<row><c r="XFD%d"/></row>`, row)
	}
	for _, c := range []struct{ sheet, want string }{
		{rows + merged(1), "<nil>"},
		{rows + merged(maxMergedRanges+1), "the limit under numerics version 3 is 65536"},
		{"<sheetData>" + sparse.String() + "</sheetData>" + merged(1), "not enough memory"},
	} {
		if err := sheetError(t, numerics.V3, "", c.sheet); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%.60s: got %v, want %q", c.sheet, err, c.want)
		}
	}
}
