package parquetfile

import (
	"fmt"
	"math/rand/v2"
	"strconv"
)

// ClickLog returns a header and the rows [lo, hi) of an endless log. Column n has the number of the row, price has
// gaps, and the user decides the target y.
func ClickLog(lo, hi int) [][]string {
	rows := [][]string{{"color", "n", "price", "user", "y"}}
	for n := lo; n < hi; n++ {
		random := rand.New(rand.NewPCG(1, uint64(n)))
		color, user := []string{"red", "green", "blue"}[random.IntN(3)], random.IntN(90)
		price := fmt.Sprintf("%.2f", 100*random.Float64())
		if n%7 == 0 {
			price = ""
		}
		rows = append(rows, []string{color, strconv.Itoa(n), price, fmt.Sprint("u", user), strconv.Itoa(user % 2)})
	}
	return rows
}
