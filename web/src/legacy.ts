// Parses the text of alerts that releases up to v0.4.0 stored or sent, which lack the typed fields.

/** legacyChange derives an edge's `change` from its `until`. */
export const legacyChange = (until: string) => until.split(' (to undo it')[0]!;
