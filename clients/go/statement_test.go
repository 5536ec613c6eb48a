package shanraq

import "testing"

func TestADecimalHasExactMinorUnits(t *testing.T) {
	for text, want := range map[Decimal]string{"-0.05": "-5", "18446744073709551616.50": "1844674407370955161650", "7": "7"} {
		equal(t, text.MinorUnits().String(), want)
	}
}
