# The answer narrow raises a question whose answer revises the policy. The same run begins the narrowing.
platform cni
network
deploy shop/web tier=front published
policy outside shop 986
policy one-client shop 970
attend shop narrow
finish shop keep
