import "./card.css";
import { useId } from "preact/hooks";
import type { ComponentChildren } from "preact";

interface CardProps {
  readonly title: ComponentChildren;
  /** Shown at the right end of the title row. */
  readonly aside?: ComponentChildren;
  readonly class?: string;
  readonly children: ComponentChildren;
}

export function Card({ title, aside, class: name = "", children }: CardProps) {
  const id = useId();
  return (
    <section class={`card ${name}`} aria-labelledby={id}>
      <header>
        <h2 id={id}>{title}</h2>
        {aside !== undefined && <div class="end">{aside}</div>}
      </header>
      {children}
    </section>
  );
}
