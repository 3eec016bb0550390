package table

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/parquet-go/parquet-go"
)

func TestDecimalsKeepTheirDigits(t *testing.T) {
	t.Parallel()
	type row struct {
		ID    int64 `parquet:"id,decimal(0:18)"`
		Price int64 `parquet:"price,decimal(4:18)"`
	}
	var file bytes.Buffer
	check(t, parquet.Write(&file, []row{{1<<53 + 1, 123456789012345678}, {100, -50}, {0, 100_0000}}))
	for version, want := range map[int]string{
		0: "[[9007199254740993 12345678901234.5678] [100 -0.0050] [0 100]]",
		9: "[[9007199254740992 12345678901234.5680] [100 -0.0050] [0 100]]",
	} {
		if _, rows := read(t, file.String(), Options{Numerics: version}); fmt.Sprint(rows[1:]) != want {
			t.Errorf("numerics %d: got %v, want %s", version, rows[1:], want)
		}
	}
}
