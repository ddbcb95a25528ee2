# The files of the second step replace the shadows of the first. Applying them needs no confirmation.
platform compose-folder
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
finish shop narrow
bulkhead protect --accept traffic,start,job --lookups -n shop --out policies
bulkhead protect --accept traffic,start,job --lookups -n shop --out policies
