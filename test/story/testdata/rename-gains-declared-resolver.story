# The resolver does not admit db, and the user applies the rule that the check writes for its new name.
platform compose
deploy shop/db tier=data
deploy shop/dns tier=infra resolver
use-resolver
restart shop/db
finish shop keep
release shop/db rename rules=with
