package table

import (
	"strings"
	"testing"
)

func TestGarbledCharactersAreReported(t *testing.T) {
	talk := strings.Repeat("Is that all? I think so. What a film\n", 30)
	for text, want := range map[string]string{
		"town,n\nUlm,1\nM?nchen,2\nK?ln,3\n":                                       `column town: characters appear to be garbled, as in "M?nchen" in line 3`,
		"town,n\nUlm,1\nM??nchen,2\n":                                              `"M??nchen"`, // two bytes of UTF-8
		"town,n\nUlm,1\nM\ufffdnchen,2\n":                                          "\"M\ufffdnchen\" in line 3",
		"town,n\nUlm,1\nMÃ¼nchen,2\n":                                              `"MÃ¼nchen"`,
		"town,n\nUlm,1\nM\u0081nchen,2\n":                                          `"M\u0081nchen"`, // of DOS
		"town,cost\nUlm,Â£1\nBonn,Â£2\n":                                           `column cost: characters appear to be garbled, as in "Â£1"`,
		"n,Stra?e\n1,a\n2,b\n":                                                     `column Stra?e: characters appear to be garbled, as in "Stra?e" in line 1`,
		"text\n" + talk + strings.Repeat("Das ist f?r mich ein sch?ner Film\n", 9): `column text: characters`,

		"town,n\nUlm,1\nMünchen,2\nÂmes,3\nchâteau,4\nSÃO,5\n":           "",
		"town,n\nUlm,?\n?,1\nwhat?,2\n":                                  "",
		"url,n\nwww.a.org/x?id=3,1\nb.org/list?all,2\n":                  "",
		"dna,n\nAC?GT,1\nAAC?T,2\n":                                      "",
		"text\n" + talk + "Is that all?no there is more of it to come\n": "", // a space is missing
	} {
		tb, _ := read(t, text, Options{Delimiter: "comma"})
		if got := notes(tb); (want == "") != !strings.Contains(got, "garbled") || !strings.Contains(got, want) {
			t.Errorf("%.60q: %q, want %s", text, got, want)
		}
	}
}
