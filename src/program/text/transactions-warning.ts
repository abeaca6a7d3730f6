/** Printed before a command enables transactions. */
export const TRANSACTIONS_WARNING =
  "warning: transactions cannot be switched off, and end downgrades: afterwards no node can return to 0.5.0 or older\n";
