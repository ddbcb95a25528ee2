package identity

import "unique"

// Account is the name of a service account. The zero value means none. Accounts can be compared with ==.
//
// It takes one word instead of the two of a string, which keeps a [Workload] within an allocation of 256 bytes.
type Account struct{ name unique.Handle[string] }

// AccountNamed returns the account with a name. The empty name gives the zero value.
func AccountNamed(name string) Account {
	if name == "" {
		return Account{}
	}
	return Account{unique.Make(name)}
}

// String returns the name.
func (a Account) String() string {
	if a == (Account{}) {
		return ""
	}
	return a.name.Value()
}

// MarshalText implements [encoding.TextMarshaler].
func (a Account) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (a *Account) UnmarshalText(text []byte) error {
	*a = AccountNamed(string(text))
	return nil
}
