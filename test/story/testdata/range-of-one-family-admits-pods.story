platform compose
network dual-stack
deploy shop/web tier=front
deploy shop/db tier=data
policy random shop 518
