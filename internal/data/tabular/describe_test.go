package tabular

import "testing"

func TestACenteredZeroIsShownAsZero(t *testing.T) {
	c := &Column{}
	c.Center, c.Scale = 33.3184, 78.5675
	for want, v := range map[string]float64{"0": 0, "255": 255} {
		if got, _ := c.field([]float32{float32((v - c.Center) / c.Scale)}, 0); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
