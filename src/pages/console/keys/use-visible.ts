import { useEffect, useState } from "preact/hooks";

/**
 * Whether the tab is visible. Browsers limit the connections per host, and long polls from hidden tabs would use them
 * all.
 */
export function useVisible(): boolean {
  const [isVisible, setVisible] = useState(document.visibilityState === "visible");
  useEffect(() => {
    const look = (): void => setVisible(document.visibilityState === "visible");
    document.addEventListener("visibilitychange", look);
    return () => document.removeEventListener("visibilitychange", look);
  }, []);
  return isVisible;
}
