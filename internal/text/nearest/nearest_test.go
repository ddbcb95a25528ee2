package nearest

import "testing"

func TestName(t *testing.T) {
	known := []string{"shop/cart", "shop/checkout", "shop/db", "blog/db", "pay/cart-cache"}
	for _, row := range []struct{ name, want string }{
		{"shop/crat", "shop/cart"},
		{"default/cart", "shop/cart"},
		{"default/chekout", "shop/checkout"},
		{"blog/dv", "blog/db"},
		{"shop/cart-cache", "pay/cart-cache"},
		{"pay/db", "blog/db"},
		{"shop/search", ""},
		{"x", ""},
		{"chart", "shop/cart"},
	} {
		if got := Name(row.name, known); got != row.want {
			t.Errorf("%s: %q, want %q", row.name, got, row.want)
		}
	}
}
