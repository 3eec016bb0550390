package table

import (
	"bytes"
	"strings"
)

// totalWords and meanWords are the labels of total and mean rows, in lower case.
var (
	totalWords = wordSet(`total totals subtotal subtotals sum sums count all summe zwischensumme gesamt gesamtsumme gesamtergebnis
		ergebnis insgesamt somme ensemble suma totale totaal soma razem итого всего сумма 合計 小計 合计 小计 总计`)
	meanWords = wordSet(`average avg mean mittelwert durchschnitt schnitt moyenne media promedio média среднее 平均`)
	fillWords = wordSet(`grand sub general général générale overall of in the der die für de du des`)
)

func wordSet(words string) map[string]bool {
	set := map[string]bool{}
	for _, w := range strings.Fields(words) {
		set[w] = true
	}
	return set
}

// label is what the text of a field says about its row.
type label uint8

const (
	ordinary    label = iota
	namesTotal        // "Total sales" and "All", which may also be categories
	endsInTotal       // "Bonn Total"
	onlyTotal         // "Total", "Grand total:"
	onlyMean          // "Average"
)

// weakWords are totalWords that also start or end ordinary names.
var weakWords = wordSet("sum sums count all ensemble")

// labelOf finds totalWords and meanWords at the beginning and at the end of a field.
func labelOf(field []byte) label {
	const longest = 80
	field = bytes.TrimSpace(field)
	if len(field) < 3 || len(field) > longest || field[0]-'0' <= 9 {
		return ordinary
	}
	words := strings.FieldsFunc(strings.ToLower(string(field)), func(r rune) bool { return strings.ContainsRune(" :.()-\u00a0*=\"", r) })
	if len(words) == 0 {
		return ordinary
	}
	total, mean, others := 0, 0, 0
	first, last := words[0], words[len(words)-1]
	for _, w := range words {
		switch {
		case totalWords[w]:
			total++
		case meanWords[w]:
			mean++
		case !fillWords[w]:
			others++
		}
	}
	switch {
	case others == 0 && mean > 0:
		return onlyMean
	case others == 0 && total > 0 && first != "all" && first != "ensemble":
		return onlyTotal
	case others > 0 && totalWords[last] && !weakWords[last]:
		return endsInTotal
	case others == 0 && total > 0, totalWords[first] && !weakWords[first]:
		return namesTotal
	}
	return ordinary
}
