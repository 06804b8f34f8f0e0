const DAY_MS = 24 * 3_600_000;
/** Dates from March 1 make the leap day the last of its year. This is the number of days from 0000-03-01 to 1970. */
const DAYS_BEFORE_EPOCH = 719_468;
const DAYS_PER_ERA = 146_097;
const YEAR_10000_MS = Date.UTC(10_000, 0);
const PAIRS = Array.from({ length: 100 }, (_, number) => String(number).padStart(2, "0"));

/**
 * Equals `new Date(ms).toISOString()`, which would be the most expensive step of listing a value. The date follows
 * Howard Hinnant's `civil_from_days`, with eras of 400 years.
 */
export function isoTime(ms: number): string {
  if (!Number.isInteger(ms) || ms < 0 || ms >= YEAR_10000_MS) return new Date(ms).toISOString();
  const days = Math.floor(ms / DAY_MS);
  const era = Math.floor((days + DAYS_BEFORE_EPOCH) / DAYS_PER_ERA);
  const ofEra = days + DAYS_BEFORE_EPOCH - era * DAYS_PER_ERA;
  const leapDays = over(ofEra, 1_460) - over(ofEra, 36_524) + over(ofEra, DAYS_PER_ERA - 1);
  const years = over(ofEra - leapDays, 365);
  const ofYear = ofEra - (365 * years + over(years, 4) - over(years, 100));
  const fromMarch = over(5 * ofYear + 2, 153);
  const day = ofYear - over(153 * fromMarch + 2, 5) + 1;
  const month = ((fromMarch + 2) % 12) + 1;
  const year = era * 400 + years + (month <= 2 ? 1 : 0);
  const ofDay = ms - days * DAY_MS;
  const time = `${PAIRS[over(ofDay, 3_600_000)]}:${PAIRS[over(ofDay, 60_000) % 60]}:${PAIRS[over(ofDay, 1_000) % 60]}`;
  return `${year}-${PAIRS[month]}-${PAIRS[day]}T${time}.${over(ofDay, 100) % 10}${PAIRS[ofDay % 100]}Z`;
}

function over(dividend: number, divisor: number): number {
  return (dividend / divisor) | 0;
}
