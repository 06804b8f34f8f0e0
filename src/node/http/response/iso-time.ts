const DAY_MS = 24 * 3_600_000;
/** Dates from March 1 make the leap day the last of its year. This is the number of days from 0000-03-01 to 1970. */
const DAYS_BEFORE_EPOCH = 719_468;
const DAYS_PER_ERA = 146_097;
const YEAR_10000_MS = Date.UTC(10_000, 0);
const TWO_DIGITS = Array.from({ length: 100 }, (_, number) => String(number).padStart(2, "0"));

/**
 * Equals `new Date(ms).toISOString()`, which would be the most expensive step of listing a value. The date follows
 * Howard Hinnant's `civil_from_days`, with eras of 400 years.
 */
export function isoTime(ms: number): string {
  if (!Number.isInteger(ms) || ms < 0 || ms >= YEAR_10000_MS) return new Date(ms).toISOString();
  const days = Math.floor(ms / DAY_MS);
  const era = Math.floor((days + DAYS_BEFORE_EPOCH) / DAYS_PER_ERA);
  const dayOfEra = days + DAYS_BEFORE_EPOCH - era * DAYS_PER_ERA;
  const leapDays =
    quotient(dayOfEra, 1_460) - quotient(dayOfEra, 36_524) + quotient(dayOfEra, DAYS_PER_ERA - 1);
  const years = quotient(dayOfEra - leapDays, 365);
  const dayOfYear = dayOfEra - (365 * years + quotient(years, 4) - quotient(years, 100));
  const fromMarch = quotient(5 * dayOfYear + 2, 153);
  const day = dayOfYear - quotient(153 * fromMarch + 2, 5) + 1;
  const month = ((fromMarch + 2) % 12) + 1;
  const year = era * 400 + years + (month <= 2 ? 1 : 0);
  const msOfDay = ms - days * DAY_MS;
  const time = `${TWO_DIGITS[quotient(msOfDay, 3_600_000)]}:${TWO_DIGITS[quotient(msOfDay, 60_000) % 60]}:${TWO_DIGITS[quotient(msOfDay, 1_000) % 60]}`;
  return `${year}-${TWO_DIGITS[month]}-${TWO_DIGITS[day]}T${time}.${quotient(msOfDay, 100) % 10}${TWO_DIGITS[msOfDay % 100]}Z`;
}

function quotient(dividend: number, divisor: number): number {
  return (dividend / divisor) | 0;
}
